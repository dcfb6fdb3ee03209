package state

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/instarhq/instar/core"
)

// Source is what a State follows.
type Source interface {
	core.Proposer
	core.Reader
	core.Feed
}

// State is the typed view of a Source. Run applies the changes; all other methods use what Run has applied. Safe for
// concurrent use.
type State struct {
	source Source
	cache  *valueCache

	mu      sync.Mutex
	now     *objects      // read-only
	seq     uint64        // the sequence number of now
	moved   chan struct{} // closed and replaced when seq changes
	watches map[*Watch]struct{}

	loadOnce sync.Once
	loaded   chan struct{} // closed when the first load is complete
}

// New returns an empty State over source.
func New(source Source) *State {
	cache := newValueCache(source)
	return &State{
		source: source, cache: cache, now: newObjects(cache),
		moved: make(chan struct{}), loaded: make(chan struct{}), watches: map[*Watch]struct{}{},
	}
}

// Run loads the current objects and follows the change feed until ctx ends. When a restore replaces the log, it loads
// all objects again: View then has the restored ones, and every Watch reports all old and new objects. Run ends with an
// error if it cannot read an object, because an incomplete view would lead to wrong decisions. Call it once.
func (s *State) Run(ctx context.Context) error {
	whole, damaged := context.WithCancelCause(ctx)
	defer damaged(nil)
	s.cache.damaged = damaged
	for {
		err := s.follow(whole)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case whole.Err() != nil:
			return context.Cause(whole)
		case !errors.Is(err, core.ErrReplaced) && !errors.Is(err, errSkipped):
			return err
		}
	}
}

// follow loads the current objects and applies changes, until ctx ends or a restore replaces the log.
func (s *State) follow(ctx context.Context) error {
	feed, err := s.loadCurrent(ctx)
	if err != nil {
		return err
	}
	for rec, err := range feed {
		if s.shouldSkip(rec.Seq, err) {
			return errSkipped
		}
		if err != nil {
			return fmt.Errorf("follow the change feed after %d: %w", s.applied(), err)
		}
		if err := s.apply(rec); err != nil {
			return fmt.Errorf("apply record %d: %w", rec.Seq, err)
		}
	}
	return ctx.Err()
}

// Ready waits until the first load is complete.
func (s *State) Ready(ctx context.Context) error {
	select {
	case <-s.loaded:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// View takes a consistent snapshot.
func (s *State) View() *View {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &View{seq: s.seq, all: s.now}
}

// Wait returns when the view has everything up to sequence number seq.
func (s *State) Wait(ctx context.Context, seq uint64) error {
	for {
		s.mu.Lock()
		reached, moved := s.seq >= seq, s.moved
		s.mu.Unlock()
		if reached {
			return nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return fmt.Errorf("wait for record %d: %w", seq, ctx.Err())
		}
	}
}

// View is a consistent snapshot of all objects.
type View struct {
	seq uint64
	all *objects
}

// Seq returns the view's sequence number.
func (v *View) Seq() uint64       { return v.seq }
func (v *View) objects() *objects { return v.all }

func (s *State) applied() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seq
}

// removedIn returns a change for every object that next lacks, or has with another service.
func (o *objects) removedIn(next *objects, at uint64) (changes []Change) {
	for kind, t := range o.tables {
		t.ascendIDs("", func(_ string, e *entry) bool {
			change := Change{Kind: kind, ID: e.id, Service: o.serviceOf(e), Seq: at}
			if now := next.get(kind, e.id); now == nil || next.serviceOf(now) != change.Service {
				changes = append(changes, change)
			}
			return true
		})
	}
	return changes
}

func (s *State) apply(rec core.Record) error {
	next := s.View().all.draft()
	dirty := make([]Change, 0, len(rec.Txn.Ops))
	for i := range rec.Txn.Ops {
		change, err := next.apply(rec.Seq, &rec.Txn.Ops[i])
		if err != nil {
			return err
		}
		dirty = append(dirty, change)
	}
	s.commit(next, rec.Seq, dirty)
	return nil
}

func (o *objects) apply(seq uint64, op *core.Op) (Change, error) {
	change := Change{Kind: op.Kind, ID: op.ID, Seq: seq}
	if o.tables[op.Kind] == nil {
		return change, unknownKind(op.Kind)
	}
	if op.Delete {
		if e := o.get(op.Kind, op.ID); e != nil {
			change.Service = o.serviceOf(e)
			o.delete(op.Kind, op.ID)
		}
		return change, nil
	}
	e, err := decode(op.Kind, op.ID, seq, op.Value)
	if err != nil {
		return change, err
	}
	e.created = o.createdOr(op.Kind, op.ID, seq)
	change.Service = o.serviceOf(e)
	if cachedKinds[op.Kind] {
		o.cache.keep(e, e.value, len(op.Value)) // it will be used soon
		e.value = nil
	}
	o.put(op.Kind, e)
	return change, nil
}

// commit publishes the objects, the sequence number and the changes at the same time.
func (s *State) commit(next *objects, seq uint64, dirty []Change) {
	next.freeze()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now, s.seq = next, seq
	close(s.moved)
	s.moved = make(chan struct{})
	for w := range s.watches {
		w.mark(dirty)
	}
}

// serviceOf returns the service to which an object belongs. For the status of a route it is that of the route.
func (o *objects) serviceOf(e *entry) string {
	switch v := e.value.(type) {
	case core.Service:
		return e.id
	case core.RouteStatus:
		if route := o.get(core.KindRoute, v.Route); route != nil {
			return route.keys.service
		}
	}
	return e.keys.service
}
