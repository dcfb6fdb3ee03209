package services

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// resyncEvery is how often all services are planned without a change. It only repairs the effects of bugs.
	resyncEvery = 30 * time.Second
	// workers is how many services are planned at the same time. A worker mostly waits for its commit, and simultaneous
	// commits share one write.
	workers = 8
)

// Loops returns the loop that plans services, and those that delete old objects. budget is the maximum size
// of one transaction in bytes, usually planning.MaxBytes.
//
// Two leaders at the same time do no harm, because each write has preconditions, but they cause conflicts.
func Loops(budget int) []loop.Loop {
	return []loop.Loop{{
		Name:    "services",
		Watches: state.Kinds(),
		Writes:  planning.Writes(core.KindVerdict),
		Every:   resyncEvery,
		Retry:   retry.Backoff{First: 100 * time.Millisecond, Most: resyncEvery},
		Start:   func(term *loop.Term) loop.Reconciler { return newController(term, budget) },
	}, {
		Name: "sweep",
		Writes: []core.Kind{
			core.KindInstanceStatus, core.KindRouteStatus, core.KindNode, core.KindNodeStatus, core.KindMachine,
			core.KindDriver,
		},
		DuringRecovery: true, // it changes nothing that runs, and a restore may remove nodes
		Every:          resyncEvery,
		Retry:          retry.Backoff{First: resyncEvery, Most: resyncEvery},
		Start:          func(term *loop.Term) loop.Reconciler { return sweeper{term} },
	}, revisionsLoop()}
}

// controller plans all services during one term.
type controller struct {
	*loop.Term
	queue  *loop.Queue
	places *places
	turns  *turns
	views  *views
	budget int // bytes of one transaction
}

func newController(term *loop.Term, budget int) *controller {
	c := &controller{Term: term, places: newPlaces(), views: newViews(term.Watch()), budget: budget}
	c.queue = term.NewQueue(workers, c.stepSafely)
	c.turns = newTurns(func(service string) { c.queue.Add(service, 0) })
	return c
}

// Round puts the services that need planning into the queue.
func (c *controller) Round(_ context.Context, due loop.Due) (time.Duration, error) {
	if due.All {
		view := c.State.View()
		c.places.load(view)
		c.views.refresh()
		c.markAll(state.Recoveries.Seq(view, core.RecoveryObject)) // the approval of a recovery begins a term
	}
	c.changed(due.Changes)
	return 0, nil
}

// changed marks the services that changes affect. A change of a node may affect all, and so may a restore's end.
func (c *controller) changed(changes []state.Change) {
	view := c.State.View()
	pools := map[string]bool{}
	for _, m := range state.MachinesOfPools(view) {
		pools[m.Pool] = true
	}
	for _, change := range changes {
		// A pool waits for the instances on its machines, and for their services.
		if slices.Contains([]core.Kind{core.KindInstance, core.KindInstanceStatus, core.KindService}, change.Kind) {
			for pool := range pools {
				c.queue.Add(pool, change.Seq)
			}
		}

		switch change.Kind {
		case core.KindInstance:
			c.places.update(view, change.ID)
		case core.KindNode, core.KindNodeStatus, core.KindMember, core.KindLease, core.KindRecovery, core.KindBackupJob:
			c.markAll(change.Seq)
		case core.KindVolumeSnapshot, core.KindVolumeRestore, core.KindVolumeMove:
			for _, service := range state.VolumeGroup(view, change.Service) {
				c.queue.Add(service, change.Seq)
			}
		}
		if change.Service != "" {
			c.queue.Add(change.Service, change.Seq)
		}
		if change.Kind == core.KindInstanceStatus || change.Kind == core.KindRollout {
			for _, member := range state.EnsembleOf(view, change.Service).Members() {
				c.queue.Add(member, change.Seq)
			}
		}
	}
}

func (c *controller) markAll(cause uint64) {
	for name := range state.Services.All(c.State.View()) {
		c.queue.Add(name, cause)
	}
}
