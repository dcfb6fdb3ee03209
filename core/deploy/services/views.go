package services

import (
	"cmp"
	"slices"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// views caches the instances of each service between steps, and reads only changed ones again. Else the cost of a step
// would grow with the number of instances.
//
// The state reports a change before any view has it. So the changes that are read after a view was taken
// include all that it has. Changes that it does not have yet stay marked.
type views struct {
	watch *state.Watch

	mu       sync.Mutex
	services map[string]*cached
}

// cached has the instances of a service. The field instances belongs to the worker that has the service, and the others
// need the lock.
type cached struct {
	instances []rollout.Instance // sorted by id, as of the last step

	stale bool              // all must be read again
	dirty map[string]uint64 // changed instances, with the newest record that changed them
}

func newViews(watch *state.Watch) *views {
	return &views{watch: watch, services: map[string]*cached{}}
}

// instances returns the instances of a service in view r, which has sequence number seq. The result is valid until
// the next call for the same service, and must not be changed.
func (v *views) instances(r state.Reader, seq uint64, service string, expected int) []rollout.Instance {
	k, changed, stale := v.take(seq, service)
	if stale {
		k.instances = planning.Instances(r, service, expected)
		return k.instances
	}
	k.update(r, service, changed)
	return k.instances
}

// take returns the ids of the changed instances of a service.
func (v *views) take(seq uint64, service string) (k *cached, changed []string, stale bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, change := range v.watch.Take() {
		if change.Service != "" && (change.Kind == core.KindInstance || change.Kind == core.KindInstanceStatus) {
			dirty := v.get(change.Service).dirty
			dirty[change.ID] = max(dirty[change.ID], change.Seq)
		}
	}
	k = v.get(service)
	for id, newest := range k.dirty {
		changed = append(changed, id)
		if newest <= seq {
			delete(k.dirty, id)
		}
	}
	stale, k.stale = k.stale, false
	slices.Sort(changed)
	return k, changed, stale
}

// get returns the cache of a service, or a new one that is stale.
func (v *views) get(service string) *cached {
	k := v.services[service]
	if k == nil {
		k = &cached{stale: true, dirty: map[string]uint64{}}
		v.services[service] = k
	}
	return k
}

// forget removes a service that does not exist any more.
func (v *views) forget(service string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.services, service)
}

// markStale lets the next step of a service read all its instances.
func (v *views) markStale(service string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.get(service).stale = true
}

// refresh lets the next step of every service read all its instances.
func (v *views) refresh() {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, k := range v.services {
		k.stale = true
	}
}

// update reads the instances that have changed.
func (k *cached) update(r state.Reader, service string, changed []string) {
	var fresh []rollout.Instance
	gone := map[string]struct{}{}
	for _, id := range changed {
		i, found := slices.BinarySearchFunc(k.instances, id,
			func(inst rollout.Instance, id string) int { return cmp.Compare(inst.ID, id) })
		inst, exists := planning.Instance(r, service, id)
		switch {
		case exists && found:
			k.instances[i] = inst
		case exists:
			fresh = append(fresh, inst)
		case found:
			gone[id] = struct{}{}
		}
	}
	if len(gone) > 0 {
		k.instances = slices.DeleteFunc(k.instances, func(inst rollout.Instance) bool {
			_, is := gone[inst.ID]
			return is
		})
		if cap(k.instances) > 4*len(k.instances)+64 {
			k.instances = slices.Clone(k.instances) // the service has become much smaller
		}
	}
	k.instances = merge(k.instances, fresh)
}

// merge merges two lists that are sorted by id and have no common element.
func merge(instances, fresh []rollout.Instance) []rollout.Instance {
	i, j := len(instances)-1, len(fresh)-1
	instances = append(instances, fresh...)
	for to := len(instances) - 1; j >= 0; to-- {
		if i >= 0 && instances[i].ID > fresh[j].ID {
			instances[to] = instances[i]
			i--
		} else {
			instances[to] = fresh[j]
			j--
		}
	}
	return instances
}
