package gitsource_test

import (
	"context"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/core/state/loop/looptest"
)

// At the end of a term, a round may find that a follower is gone while its job still has the name.
func TestSourceIsFollowedAgainAfterATermEndsDuringARound(t *testing.T) {
	c := newCluster(t)
	c.stop()
	commit := c.git.Push("Add web", web("1"))
	c.follow("prod", core.SourceSpec{})

	ctx, endTerm := context.WithCancel(t.Context())
	defer endTerm()
	sources := c.sources.Loops()[0]
	start := sources.Start
	sources.Start = func(term *loop.Term) loop.Reconciler {
		term.Jobs.Start("prod", func(ctx context.Context) { <-ctx.Done() })
		return loop.RoundFunc(func(ctx context.Context, due loop.Due) (time.Duration, error) {
			defer endTerm()
			return start(term).Round(ctx, due)
		})
	}
	looptest.Run(ctx, t, c.state, sources)

	c.lead()
	c.awaitApplied(commit)
}
