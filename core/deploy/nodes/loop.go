package nodes

import (
	"context"
	"errors"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/heartbeat"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// lookEvery is how often the leader checks for silent nodes.
const lookEvery = 250 * time.Millisecond

// Liveness knows when heartbeats arrived. heartbeat.Tracker implements it.
type Liveness interface {
	// Lead accepts heartbeats until ctx ends. At its start no node counts as silent.
	Lead(ctx context.Context)
	// Look returns what is known of a node; ok is false while no node can be judged.
	Look(node string) (sight heartbeat.Sight, ok bool)
	// Changed is readable after a heartbeat arrived from a node that was silent.
	Changed() <-chan struct{}
}

// Loop returns the loop that writes node_status when a node's liveness changes, and leases when their holders do.
// testKernel may be nil.
func Loop(liveness Liveness, testKernel KernelTest) loop.Loop {
	return loop.Loop{
		Name:           "nodes",
		Watches:        []core.Kind{core.KindInstance, core.KindRecovery},
		Writes:         []core.Kind{core.KindNodeStatus, core.KindLease, core.KindInstance, core.KindFinding},
		DuringRecovery: true, // a shared target reports its instances only through the holder of its lease
		Every:          lookEvery,
		Retry:          retry.Backoff{First: lookEvery, Most: lookEvery},
		Start: func(term *loop.Term) loop.Reconciler {
			w := &watcher{Term: term, liveness: liveness, gaps: map[string]*gapHistory{}}
			w.kernels = kernels{test: testKernel, results: map[string]kernelResult{}}
			w.leases = newLeaseAssigner(w)
			return w
		},
	}
}

// watcher writes the states of nodes, and the leases, during one term.
type watcher struct {
	*loop.Term
	liveness  Liveness
	leases    *leaseAssigner
	gaps      map[string]*gapHistory // by node
	kernels   kernels
	listening bool // for heartbeats
}

// Concerns finds instances that were created while the lease of their target moved, or that a restore has brought
// back with an earlier holder.
func (w *watcher) Concerns(view *state.View, change state.Change) bool {
	return change.Kind == core.KindRecovery || hasOtherHolder(view, change.ID)
}

// Round writes the states and leases that have changed.
func (w *watcher) Round(ctx context.Context, due loop.Due) (time.Duration, error) {
	if !w.listening {
		w.listening = true
		w.Jobs.Start("heartbeats", w.liveness.Lead)
		w.Jobs.Start("returning nodes", w.awaitReturns)
		return 0, nil // no heartbeat has arrived yet
	}
	w.leases.behind = w.leases.behind || len(due.Changes) > 0
	return 0, errors.Join(w.updateStatuses(ctx), w.leases.reconcile(ctx))
}

// awaitReturns causes a round whenever a silent node sends a heartbeat again, until ctx ends.
func (w *watcher) awaitReturns(ctx context.Context) {
	for {
		select {
		case <-w.liveness.Changed():
			w.Wake()
		case <-ctx.Done():
			return
		}
	}
}
