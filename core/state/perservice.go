package state

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/instarhq/instar/core"
)

// PerService is a Derived for each service. It is computed again only for a service whose objects have changed, so a
// pass over all services does not read all instances.
type PerService[T any] struct {
	kinds []core.Kind
	build func(Reader, *core.Service) T
}

// DerivePerService returns a PerService. build may read the objects that the index ByService has for its service, and
// all objects of the given kinds, and nothing else.
func DerivePerService[T any](build func(Reader, *core.Service) T, kinds ...core.Kind) *PerService[T] {
	return &PerService[T]{kinds: kinds, build: build}
}

// serviceValues are the last values of a PerService.
type serviceValues[T any] struct {
	mu     sync.Mutex
	values map[string]stamped[T]
}

type stamped[T any] struct {
	stamp uint64
	value T
}

// Of returns the value for a service; zero if that does not exist. Callers share it, and must not change it.
func (d *PerService[T]) Of(r Reader, service string) (value T) {
	all := r.objects()
	stamp, exists := all.stampOf(service)
	if !exists {
		return value
	}
	known := d.valuesFor(all)
	known.mu.Lock()
	last := known.values[service]
	known.mu.Unlock()
	if last.stamp == stamp {
		return last.value
	}
	failures := all.cache.failures.Load()
	svc, _ := Services.Get(r, service)
	value = d.build(r, &svc)
	known.mu.Lock()
	defer known.mu.Unlock()
	if known.values == nil || len(known.values) > 2*all.countStamps() { // most services were deleted
		known.values = map[string]stamped[T]{}
	}
	if all.cache.failures.Load() == failures { // else the value may lack a revision
		known.values[service] = stamped[T]{stamp, value}
	}
	return value
}

// valuesFor returns the values that were computed with the same objects of d.kinds.
func (d *PerService[T]) valuesFor(all *objects) *serviceValues[T] {
	tables, isFinal := all.tablesOf(d.kinds)
	if known, ok := all.derived.Load(d); ok && isFinal {
		if last := known.(*computed[serviceValues[T]]); slices.Equal(last.tables, tables) {
			return &last.value
		}
	}
	next := &computed[serviceValues[T]]{tables: tables}
	if isFinal {
		all.derived.Store(d, next)
	}
	return &next.value
}

// lastStamp makes stamps unique, also between drafts of the same objects.
var lastStamp atomic.Uint64

// stamp records that an object was written or deleted.
func (o *objects) stamp(kind core.Kind, e *entry) {
	service := e.keys.service
	if kind == core.KindService {
		service = e.id
	} else if service == "" {
		return
	}
	if !o.ownsStamps {
		o.drafts.Lock()
		o.stamps, o.ownsStamps = stampsOf(o).Copy(), true
		o.drafts.Unlock()
	}
	if o.get(core.KindService, service) == nil {
		stampsOf(o).Delete(service)
	} else {
		stampsOf(o).Set(service, lastStamp.Add(1))
	}
}
