package gitsource

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// Loops returns the loop over sources. It waits for the approval of a recovery, so that a test of a backup does not
// write to the forge.
func (f *Feature) Loops() []loop.Loop {
	return []loop.Loop{{
		Name:        "sources",
		Watches:     []core.Kind{core.KindSource, core.KindRollout, core.KindSecret},
		Writes:      deploy.Writes(core.KindSourceStatus),
		ActsOutside: true,
		Start: func(term *loop.Term) loop.Reconciler {
			return loop.RoundFunc(func(_ context.Context, due loop.Due) (time.Duration, error) {
				f.match(term.Jobs, due.Changes)
				return 0, nil
			})
		},
	}}
}

// match tells the followers about changes, stops those of changed and deleted sources, and starts missing ones. Each
// follower is a job with the name of its source.
func (f *Feature) match(jobs *loop.Jobs, changes []state.Change) {
	view := f.State.View()
	f.mu.Lock()
	followers := maps.Clone(f.followers)
	f.mu.Unlock()
	for name, fl := range followers {
		if state.Sources.Seq(view, name) != fl.seq {
			jobs.Stop(name)
			continue
		}
		for _, change := range changes {
			fl.notice(change)
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for name, source := range state.Sources.All(view) {
		if f.followers[name] != nil {
			continue
		}
		fl := newFollower(f, source, state.Sources.Seq(view, name))
		// At the end of a term, the job of a forgotten follower may still have the name.
		if jobs.Start(name, func(ctx context.Context) { f.follow(ctx, fl) }) {
			f.followers[name] = fl
		}
	}
}

// follow runs a follower until ctx ends, and then forgets it.
func (f *Feature) follow(ctx context.Context, fl *follower) {
	var workers sync.WaitGroup
	fl.start(ctx, &workers)
	<-ctx.Done()
	workers.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.followers, fl.source.Name)
}
