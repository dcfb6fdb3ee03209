package sdktest

import (
	"maps"
	"slices"
	"sync"

	"github.com/instarhq/instar/sdk"
)

// NoopBackend is the backend of NoopCompute drivers. Drivers with the same backend see the same instances, as
// successive processes of one driver do. The zero value is an empty backend.
type NoopBackend struct {
	mu        sync.Mutex
	instances map[string]sdk.Instance
	destroyed map[string]struct{}
	seen      uint64 // highest cluster generation
	watchers  map[*watcher]struct{}
	made      int
}

// Created returns how many instances have ever been created.
func (b *NoopBackend) Created() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.made
}

// put stores an instance and notifies the watchers. b.mu must be held.
func (b *NoopBackend) put(i sdk.Instance) {
	if b.instances == nil {
		b.instances = map[string]sdk.Instance{}
	}
	b.instances[i.ID] = i
	b.tell(i)
}

// remove removes an instance and remembers its id, also an unknown one. b.mu must be held.
func (b *NoopBackend) remove(id string) {
	if b.destroyed == nil {
		b.destroyed = map[string]struct{}{}
	}
	b.destroyed[id] = struct{}{}

	i, ok := b.instances[id]
	if !ok {
		return
	}
	delete(b.instances, id)
	i.State = sdk.StateDestroyed
	b.tell(i)
}

func (b *NoopBackend) tell(i sdk.Instance) {
	for w := range b.watchers {
		if w.only == "" || w.only == i.ID {
			w.push(i)
		}
	}
}

// watch registers a watcher for the changes of one instance. Without an id it gets all, and first the existing ones.
func (b *NoopBackend) watch(id string) (*watcher, func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	w := &watcher{only: id, ready: make(chan struct{}, 1)}
	if id == "" {
		for _, i := range b.instances {
			w.push(i)
		}
	}
	if b.watchers == nil {
		b.watchers = map[*watcher]struct{}{}
	}
	b.watchers[w] = struct{}{}
	return w, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.watchers, w)
	}
}

// list returns copies of the instances that match.
func (b *NoopBackend) list(match func(sdk.Instance) bool) []sdk.Instance {
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []sdk.Instance
	for i := range maps.Values(b.instances) {
		if match(i) {
			out = append(out, i)
		}
	}
	return out
}

// watcher is an unbounded queue of events, so that a slow caller of Watch does not block the driver.
type watcher struct {
	only  string // the id of an instance; empty: all
	mu    sync.Mutex
	queue []sdk.Instance
	ready chan struct{}
}

func (w *watcher) push(i sdk.Instance) {
	w.mu.Lock()
	w.queue = append(w.queue, i)
	w.mu.Unlock()
	select {
	case w.ready <- struct{}{}:
	default:
	}
}

func (w *watcher) take() []sdk.Instance {
	w.mu.Lock()
	defer w.mu.Unlock()
	taken := slices.Clip(w.queue)
	w.queue = nil
	return taken
}
