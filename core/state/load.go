package state

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
)

// loader is a Source that reads all current objects at one record. A read as of a record would visit every object that
// ever existed, so a start would take longer each day.
type loader interface {
	Load(
		ctx context.Context, kinds []core.Kind, visit func(core.Object) error,
	) (at uint64, later iter.Seq2[core.Record, error], err error)
}

// errSkipped ends a feed in favour of a new load.
var errSkipped = errors.New("the records up to the current objects are skipped")

// farBehind is the number of records from which a load is faster than the feed.
const farBehind = 100_000

// shouldSkip takes what the feed has yielded. A node that was off gets the leader's whole store. The records that it
// has missed may be those of months, and may have a hole.
func (s *State) shouldSkip(seq uint64, err error) bool {
	if _, canLoad := s.source.(loader); !canLoad {
		return false
	}
	if err != nil {
		return core.CodeOf(err) == core.CodeCorrupt
	}
	return s.source.Seq() > seq+farBehind
}

// loadCurrent replaces all objects with the current ones, and returns the feed of the later records.
func (s *State) loadCurrent(ctx context.Context) (iter.Seq2[core.Record, error], error) {
	if source, ok := s.source.(loader); ok {
		l := s.newLoading()
		at, feed, err := source.Load(ctx, slices.Collect(maps.Keys(registered)), l.add)
		if err != nil {
			return nil, fmt.Errorf("load the current objects: %w", err)
		}
		s.finishLoading(l, at)
		return feed, nil
	}

	at := s.source.Seq()
	feed := s.source.Changes(ctx, at) // before load, so that it ends if a restore replaces the log meanwhile
	err := s.load(ctx, at)
	if err != nil && s.source.Seq() < at {
		return nil, fmt.Errorf("%w while it was loaded: %w", core.ErrReplaced, err)
	}
	return feed, err
}

// load replaces all objects with those as of sequence number at.
func (s *State) load(ctx context.Context, at uint64) error {
	l := s.newLoading()
	for kind := range registered {
		if at == 0 {
			break // an empty store; 0 would mean "now" to List
		}
		if err := s.each(ctx, kind, at, l.add); err != nil {
			return fmt.Errorf("load every %s: %w", kind, err)
		}
	}
	s.finishLoading(l, at)
	return nil
}

// loading collects the objects that will replace those of a State.
type loading struct {
	next  *objects
	dirty []Change
}

func (s *State) newLoading() *loading { return &loading{next: newObjects(s.cache).draft()} }

func (l *loading) add(o core.Object) error {
	e, err := decode(o.Kind, o.ID, o.Seq, o.Value)
	if err != nil {
		return err
	}
	e.created = o.Created
	if cachedKinds[o.Kind] {
		e.value = nil
	}
	l.next.put(o.Kind, e)
	l.dirty = append(l.dirty, Change{Kind: o.Kind, ID: o.ID, Seq: o.Seq})
	return nil
}

func (s *State) finishLoading(l *loading, at uint64) {
	for i, change := range l.dirty { // only now, because the service of a route status is that of its route
		l.dirty[i].Service = l.next.serviceOf(l.next.get(change.Kind, change.ID))
	}
	s.commit(l.next, at, append(s.View().all.removedIn(l.next, at), l.dirty...))
	s.loadOnce.Do(func() { close(s.loaded) })
}

// each visits the objects of a kind, one at a time if the source supports it, because all configs together may need too
// much memory.
func (s *State) each(ctx context.Context, kind core.Kind, at uint64, visit func(core.Object) error) error {
	if source, ok := s.source.(interface {
		Each(ctx context.Context, kind core.Kind, at uint64, visit func(core.Object) error) error
	}); ok {
		return source.Each(ctx, kind, at, visit)
	}
	stored, err := s.source.List(ctx, kind, "", at)
	for i := 0; err == nil && i < len(stored); i++ {
		err = visit(stored[i])
	}
	return err
}
