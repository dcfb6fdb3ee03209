package nodes

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core/platform/heartbeat"
	"github.com/instarhq/instar/core/state"
)

const (
	// principal is the watcher's name in the log.
	principal = "controller"
	// lookEvery is how often the leader checks for silent nodes.
	lookEvery = 250 * time.Millisecond
)

// Liveness knows when heartbeats arrived. heartbeat.Tracker implements it.
type Liveness interface {
	// Lead accepts heartbeats until ctx ends. At its start no node counts as silent.
	Lead(ctx context.Context)
	// Look returns what is known of a node; ok is false while no node can be judged.
	Look(node string) (sight heartbeat.Sight, ok bool)
	// Changed is readable after a heartbeat arrived from a node that was silent.
	Changed() <-chan struct{}
}

// Config configures a Watcher. State and Liveness are required.
type Config struct {
	State    *state.State
	Liveness Liveness
	Now      func() time.Time // nil: time.Now
	Logger   hclog.Logger     // nil: none
}

// Watcher writes the states of nodes, and the leases, while its node is the leader. Create one for each term.
type Watcher struct {
	state    *state.State
	liveness Liveness
	now      func() time.Time
	log      hclog.Logger
}

// New makes a watcher.
func New(config Config) *Watcher {
	w := &Watcher{state: config.State, liveness: config.Liveness, now: config.Now, log: config.Logger}
	if w.now == nil {
		w.now = time.Now
	}
	if w.log == nil {
		w.log = hclog.NewNullLogger()
	}
	w.log = w.log.Named("nodes")
	return w
}

// Run writes node_status when a node's liveness changes, and leases when their holders do, until ctx ends. It
// returns ctx's error.
func (w *Watcher) Run(ctx context.Context) error {
	watch := w.state.Watch()
	defer watch.Stop()
	if err := w.state.Ready(ctx); err != nil {
		return err
	}
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { w.liveness.Lead(ctx) })
	ticker := time.NewTicker(lookEvery)
	defer ticker.Stop()
	leases := newLeaseAssigner(w)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		case <-w.liveness.Changed():
		}
		if err := w.updateStatuses(ctx); err != nil && ctx.Err() == nil {
			w.log.Warn("cannot write the states of nodes, retrying", "error", err)
		}
		leases.checkPlaced(watch.Take())
		if err := leases.reconcile(ctx); err != nil && ctx.Err() == nil {
			w.log.Warn("cannot write leases, retrying", "error", err)
		}
	}
}
