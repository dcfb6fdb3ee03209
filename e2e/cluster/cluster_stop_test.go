package cluster

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

const (
	// stopRounds is how often the test stops three daemons at the same time.
	stopRounds = 2
	// stopLimit is the time limit for the stop of a daemon.
	stopLimit = 2 * time.Minute
)

// A daemon stops quickly with exit code 0, also if the others stop at the same time or do not answer.
func TestDaemonsStopInOrderWhateverTheOthersDo(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	c, ctx := harness.NewMembers(t)
	for range stopRounds {
		stop := occupied(ctx, c.Cluster)
		var group sync.WaitGroup
		for _, n := range c.Nodes {
			group.Go(func() { stopped(t, n) })
		}
		group.Wait()
		stop()
		again(ctx, t, c.Nodes...)
	}
	leader, err := c.Leader(ctx)
	harness.FailOn(t, err)
	stop := occupied(ctx, c.Cluster)
	defer stop()
	var others []*node.Node
	for i, n := range c.Nodes {
		if i != leader {
			others = append(others, n)
			harness.FailOn(t, n.Pause())
		}
	}
	stopped(t, c.Nodes[leader])
	for _, n := range others {
		harness.FailOn(t, n.Continue())
	}
	again(ctx, t, c.Nodes[leader])
}

// stopped stops a daemon with SIGTERM. Stop fails if the exit status is not 0.
func stopped(t *testing.T, n *node.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), stopLimit)
	defer cancel()
	if err := n.Stop(ctx); err != nil {
		t.Error(err)
	}
}

// again starts daemons at the same time and waits until all are ready.
func again(ctx context.Context, t *testing.T, nodes ...*node.Node) {
	t.Helper()
	for _, n := range nodes {
		harness.FailOn(t, n.StartAgain(ctx))
	}
	for _, n := range nodes {
		harness.FailOn(t, n.AwaitReady(ctx))
	}
}

// occupied writes through every node until end is called. end waits for the last writes. Their results do not matter.
func occupied(ctx context.Context, c *node.Cluster) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	for _, n := range c.Nodes {
		for range 4 {
			group.Go(func() {
				for ctx.Err() == nil {
					if _, err := n.API.CreateJoinToken(ctx, client.Write{}, core.JoinTokenRequest{}); err != nil {
						select {
						case <-time.After(50 * time.Millisecond):
						case <-ctx.Done():
						}
					}
				}
			})
		}
	}
	return func() {
		cancel()
		group.Wait()
	}
}
