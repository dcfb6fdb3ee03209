// Package volumes is the leader's loop over snapshots and restores of volumes. The data is copied while no instance uses it,
// or after tasks of the service have prepared it for a copy. The loop decides when that is the case. Then the node of the
// volumes copies the data and reports the result in a VolumeStatus, which the loop reads and deletes.
//
// The loop also stops the instances that cannot leave a drained node, usually because of their volumes, if the drain asks for that.
package volumes

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	principal = "controller"
	// checkEvery is how often all snapshots and restores are checked without a change.
	checkEvery = time.Minute
)

// Config configures a Controller. State is required.
type Config struct {
	State  *state.State
	Now    func() time.Time // nil: time.Now
	Logger hclog.Logger     // nil: none
}

// Controller runs while its node is the leader.
type Controller struct {
	Config
	log hclog.Logger
}

// New returns a controller.
func New(config Config) *Controller {
	c := &Controller{Config: config, log: config.Logger}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.log == nil {
		c.log = hclog.NewNullLogger()
	}
	c.log = c.log.Named("volumes")
	return c
}

// Run runs until ctx ends, and returns its error.
func (c *Controller) Run(ctx context.Context) error {
	watch := c.State.Watch()
	defer watch.Stop()
	if err := c.State.Ready(ctx); err != nil {
		return err
	}
	tick := time.NewTicker(checkEvery)
	defer tick.Stop()
	due, again := c.servicesWithJobs(), retry.Backoff{First: 200 * time.Millisecond, Most: checkEvery}
	for {
		if err := c.round(ctx, due); err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			c.log.Warn("cannot continue snapshots and restores of volumes, retrying", "error", err)
			if err := again.Wait(ctx); err != nil {
				return err
			}
			due = c.servicesWithJobs()
			continue
		}
		again.Reset()
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-watch.Changed():
			due = c.affectedServices(watch.Take())
		case <-tick.C:
			due = c.servicesWithJobs()
		}
	}
}

// servicesWithJobs returns the services that have a snapshot or a restore of volumes.
func (c *Controller) servicesWithJobs() map[string]bool {
	view, due := c.State.View(), map[string]bool{}
	for _, s := range state.VolumeSnapshots.All(view) {
		due[s.Service] = true
	}
	for service := range state.VolumeRestores.All(view) {
		due[service] = true
	}
	return due
}

// affectedServices returns those of servicesWithJobs that changes may affect.
func (c *Controller) affectedServices(changes []state.Change) map[string]bool {
	all, due := c.servicesWithJobs(), map[string]bool{}
	for _, change := range changes {
		if change.Kind == core.KindMember || change.Kind == core.KindRecovery {
			return all
		}
		if all[change.Service] {
			due[change.Service] = true
		}
	}
	return due
}

// round advances the snapshots and restores of services, each service in its own transaction.
func (c *Controller) round(ctx context.Context, services map[string]bool) error {
	if state.IsFrozen(c.State.View()) {
		return nil
	}
	for name := range services {
		_, err := c.State.Update(ctx, core.Meta{Principal: principal, Verb: "volume.update"}, func(tx *state.Tx) error {
			s := &step{tx: tx, service: name, now: c.Now().UTC().Round(0)}
			s.run()
			return nil
		})
		if err != nil {
			return err
		}
	}
	return c.interrupt(ctx)
}
