package state

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
)

// Change is an object that was written or deleted, and the service to which it belongs, if any.
type Change struct {
	Kind    core.Kind
	ID      string
	Service string
	Seq     uint64 // of the newest record that changed it
}

// Watch collects the objects that have changed since the last Take. Several changes of one object count once, so a slow
// reader needs limited memory.
type Watch struct {
	signal chan struct{}
	stop   func()
	kinds  []core.Kind // empty: all

	mu    sync.Mutex
	dirty map[dirtyKey]uint64
}

type dirtyKey struct {
	kind    core.Kind
	id      string
	service string
}

// maxReused is the number of changes up to which Take uses its map again. A map never shrinks, and reading it costs as
// much as its largest size: after a load of all objects, every single change would cost as much as all.
const maxReused = 64

// Watch starts to collect changes of the given kinds, or of all. A change is in the next View, or collected, or both.
// Call Stop at the end.
func (s *State) Watch(kinds ...core.Kind) *Watch {
	if len(kinds) == len(registered) && slices.Equal(kinds, Kinds()) {
		kinds = nil // the same, without a search for each change
	}
	w := &Watch{signal: make(chan struct{}, 1), kinds: kinds, dirty: map[dirtyKey]uint64{}}
	w.stop = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.watches, w)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watches[w] = struct{}{}
	return w
}

// Changed is readable when Take has changes to return.
func (w *Watch) Changed() <-chan struct{} { return w.signal }

// Take returns the changes since the last Take, in any order.
func (w *Watch) Take() []Change {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := make([]Change, 0, len(w.dirty))
	for k, seq := range w.dirty {
		out = append(out, Change{Kind: k.kind, ID: k.id, Service: k.service, Seq: seq})
	}
	if len(w.dirty) > maxReused {
		w.dirty = map[dirtyKey]uint64{}
	} else {
		clear(w.dirty)
	}
	return out
}

// Wait waits for d, or until there are changes for which concerns returns true. It takes the changes. The error is that
// of ctx.
func (w *Watch) Wait(ctx context.Context, d time.Duration, concerns func([]Change) bool) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-timer.C:
			return nil
		case <-w.signal:
			if concerns(w.Take()) {
				return nil
			}
		}
	}
}

// WaitAny is Wait for any change.
func (w *Watch) WaitAny(ctx context.Context, d time.Duration) error {
	return w.Wait(ctx, d, func(changes []Change) bool { return len(changes) > 0 })
}

// Stop stops the collection.
func (w *Watch) Stop() { w.stop() }

func (w *Watch) mark(changes []Change) {
	marked := false
	w.mu.Lock()
	for _, c := range changes {
		if len(w.kinds) == 0 || slices.Contains(w.kinds, c.Kind) {
			w.dirty[dirtyKey{c.Kind, c.ID, c.Service}], marked = c.Seq, true
		}
	}
	w.mu.Unlock()
	if !marked {
		return
	}
	select {
	case w.signal <- struct{}{}:
	default:
	}
}
