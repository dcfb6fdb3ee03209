// Package environments is the leader's loop over environments. It lets the rollouts of their services switch together and roll back together,
// and removes copies at their end.
package environments

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	principal = "controller"
	// checkEvery is how often all environments are checked without a change.
	checkEvery = 30 * time.Second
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
	// undoing has the services whose rollouts wait until they can roll back together.
	undoing map[string]bool
	// joined has the services of the rollouts of environments that are in progress.
	joined map[string]bool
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
	c.log = c.log.Named("environments")
	return c
}

// Run runs until ctx ends, and returns its error.
func (c *Controller) Run(ctx context.Context) error {
	watch := c.State.Watch()
	defer watch.Stop()
	if err := c.State.Ready(ctx); err != nil {
		return err
	}
	again := retry.Backoff{First: 200 * time.Millisecond, Most: checkEvery}
	for {
		next, err := c.round(ctx)
		if err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			c.log.Warn("cannot advance the rollouts of environments, retrying", "error", err)
			if err := again.Wait(ctx); err != nil {
				return err
			}
			continue
		}
		again.Reset()
		if err := watch.Wait(ctx, next, c.concerns); err != nil {
			return err
		}
	}
}

// concerns reports whether changes may allow another common step. Common points are stored in rollouts. Only a rollback also depends on the
// health of the old revisions.
func (c *Controller) concerns(changes []state.Change) bool {
	view := c.State.View()
	for _, change := range changes {
		switch change.Kind {
		case core.KindEnvironment, core.KindRecovery:
			return true
		case core.KindRollout: // a round reads all services, so other rollouts must not cause one
			if r, _ := state.Rollouts.Get(view, change.ID); r.Environment != nil || c.joined[change.Service] {
				return true
			}
		}
		if c.undoing[change.Service] {
			return true
		}
	}
	return false
}

// round advances every rollout of an environment, each in its own transaction, and removes environments whose time is over. It returns when the
// next one ends.
func (c *Controller) round(ctx context.Context) (next time.Duration, err error) {
	c.undoing, c.joined = map[string]bool{}, map[string]bool{}
	if state.IsFrozen(c.State.View()) {
		return checkEvery, nil
	}
	for id, services := range planning.EnvironmentRollouts(c.State.View()) {
		for _, name := range services {
			c.joined[name] = true
		}
		if err := c.advance(ctx, id, services); err != nil {
			return 0, fmt.Errorf("rollout %s: %w", id, err)
		}
	}
	next = checkEvery
	for name, is := range state.Environments.All(c.State.View()) {
		if is.Until.IsZero() {
			continue
		}
		if left := is.Until.Sub(c.Now()); left > 0 {
			next = min(next, left)
			continue
		}
		if err := c.remove(ctx, name); err != nil {
			return 0, fmt.Errorf("remove environment %s: %w", name, err)
		}
	}
	return next, nil
}

// advance writes the next common steps of a rollout.
func (c *Controller) advance(ctx context.Context, id string, services []string) error {
	_, err := c.State.Update(ctx, core.Meta{Principal: principal, Verb: "environment.update"}, func(tx *state.Tx) error {
		switch entered := planning.NewWriter(c.Now()).AdvanceTogether(tx, services); {
		case entered == 0:
		case entered < core.RolloutSwitching:
			tx.Describe("environment.verify", "rollout "+id)
		case entered < core.RolloutRollingBack:
			tx.Describe("environment.switch", "rollout "+id)
		default:
			tx.Describe("environment.roll_back", "rollout "+id)
		}
		return nil
	})
	view := c.State.View()
	for _, name := range services {
		svc, _ := state.Services.Get(view, name)
		if newest, _ := state.Rollouts.Get(view, core.RolloutID(name, svc.Rollouts)); newest.AbortAsked != "" && !newest.Phase.Over() {
			for _, name := range services {
				c.undoing[name] = true
			}
		}
	}
	return err
}

// remove removes a copy of an environment with its services.
func (c *Controller) remove(ctx context.Context, name string) error {
	meta := core.Meta{Principal: principal, Verb: "environment.remove", Reason: "its time is over"}
	_, err := c.State.Update(ctx, meta, func(tx *state.Tx) error {
		is, exists := state.Environments.Get(tx, name)
		if w := planning.NewWriter(c.Now()); exists && !is.Until.IsZero() && !w.Now.Before(is.Until) {
			w.RemoveEnvironment(tx, &is, true)
		}
		return nil
	})
	return err
}
