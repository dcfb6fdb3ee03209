package services

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

const (
	// resyncEvery is how often all services are planned without a change. It only repairs the effects of bugs.
	resyncEvery = 30 * time.Second
	// workers is how many services are planned at the same time. A worker mostly waits for its commit, and simultaneous
	// commits share one write.
	workers = 8
)

// Config is what a Controller needs. State is required.
type Config struct {
	State  *state.State
	Now    func() time.Time            // nil: time.Now
	NewID  func(service string) string // returns a new, unique instance id; nil: a random one
	Budget int                         // maximum bytes of one transaction; 0: what the store accepts
	Logger hclog.Logger                // nil: none
}

// Controller plans all services while its node is the leader. Create one for each term.
type Controller struct {
	state  *state.State
	now    func() time.Time
	newID  func(string) string
	log    hclog.Logger
	queue  *queue
	places *places
	turns  *turns
	views  *views
	budget int // bytes of one transaction
}

// New returns a controller.
func New(config Config) *Controller {
	c := &Controller{
		state: config.State, now: config.Now, newID: config.NewID, log: config.Logger, places: newPlaces(),
		budget: cmp.Or(config.Budget, planning.MaxBytes),
	}
	if c.now == nil {
		c.now = time.Now
	}
	if c.newID == nil {
		c.newID = randomID
	}
	if c.log == nil {
		c.log = hclog.NewNullLogger()
	}
	c.log = c.log.Named("services")
	c.queue = newQueue()
	c.turns = newTurns(func(service string) { c.queue.mark(service, 0) })
	return c
}

// Run plans services until ctx ends, and returns its error when all its goroutines have ended. ctx must end with the
// leadership. Two controllers at the same time do no harm, because each write has preconditions, but they cause
// conflicts. Call it once.
func (c *Controller) Run(ctx context.Context) error {
	watch := c.state.Watch()
	defer watch.Stop()
	if err := c.state.Ready(ctx); err != nil {
		return err
	}
	seen := c.state.Watch()
	defer seen.Stop()
	c.views = newViews(seen)
	c.places.load(c.state.View())

	var group sync.WaitGroup
	for range workers {
		group.Go(func() { c.work(ctx) })
	}
	defer group.Wait()
	defer c.queue.close()

	resync := time.NewTicker(resyncEvery)
	defer resync.Stop()
	c.markAll(0)
	c.sweep(ctx)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-watch.Changed():
			c.changed(watch.Take())
		case <-resync.C:
			c.places.load(c.state.View())
			c.views.refresh()
			c.markAll(0)
			c.sweep(ctx)
		}
	}
}

// changed marks the services that changes affect. A change of a node may affect all.
func (c *Controller) changed(changes []state.Change) {
	view := c.state.View()
	for _, change := range changes {
		switch change.Kind {
		case core.KindInstance:
			c.places.update(view, change.ID)
		case core.KindNode, core.KindNodeStatus, core.KindMember, core.KindLease, core.KindRecovery:
			c.markAll(change.Seq)
		}
		if change.Service != "" {
			c.queue.mark(change.Service, change.Seq)
		}
	}
}

func (c *Controller) markAll(cause uint64) {
	for name := range state.Services.All(c.state.View()) {
		c.queue.mark(name, cause)
	}
}

// work plans one service after the other.
func (c *Controller) work(ctx context.Context) {
	for {
		name, cause, ok := c.queue.take(ctx)
		if !ok {
			return
		}
		s, err := c.stepSafely(ctx, name, cause)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			delay := c.queue.failed(name)
			c.log.Warn("cannot plan a service, retrying", "service", name, "in", delay, "error", err)
		default:
			c.queue.done(name, &s)
			if !s.wake.IsZero() {
				c.queue.wake(name, s.wake.Sub(c.now()))
			}
		}
	}
}
