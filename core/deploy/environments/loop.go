// Package environments is the leader's loop over environments. It lets the rollouts of their services switch together
// and roll back together, and removes copies at their end.
package environments

import (
	"context"
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// checkEvery is how often all environments are checked without a change.
const checkEvery = 30 * time.Second

// Loop returns the loop over environments.
func Loop(engine *deploy.Engine) loop.Loop {
	return loop.Loop{
		Name:    "environments",
		Watches: state.Kinds(),
		Writes:  planning.Writes(core.KindEnvironment, core.KindSecret, core.KindVolumeStatus),
		Every:   checkEvery,
		Retry:   retry.Backoff{First: 200 * time.Millisecond, Most: checkEvery},
		Start:   func(term *loop.Term) loop.Reconciler { return &controller{Term: term, engine: engine} },
	}
}

type controller struct {
	*loop.Term
	engine *deploy.Engine
	// undoing has the services whose rollouts wait until they can roll back together.
	undoing map[string]bool
	// joined has the services of the rollouts of environments that are in progress.
	joined map[string]bool
}

// Concerns reports whether a change may allow another common step. Common points are stored in rollouts. Only a
// rollback also depends on the health of the old revisions.
func (c *controller) Concerns(view *state.View, change state.Change) bool {
	if change.Kind == core.KindEnvironment || c.undoing[change.Service] {
		return true
	}
	if change.Kind != core.KindRollout {
		return false
	}
	r, _ := state.Rollouts.Get(view, change.ID) // a round reads all services, so other rollouts must not cause one
	return r.Environment != nil || c.joined[change.Service]
}

// Round advances every rollout of an environment, each in its own transaction, and removes environments whose time is
// over. It returns when the next one ends.
func (c *controller) Round(ctx context.Context, _ loop.Due) (next time.Duration, err error) {
	c.undoing, c.joined = map[string]bool{}, map[string]bool{}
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
func (c *controller) advance(ctx context.Context, id string, services []string) error {
	_, err := c.State.Update(ctx, core.VerbEnvironmentUpdate.By(loop.Principal, ""), func(tx *state.Tx) error {
		switch entered := planning.NewWriter(c.Now()).AdvanceTogether(tx, services); {
		case entered == 0:
		case entered < core.RolloutSwitching:
			tx.Describe(core.VerbEnvironmentVerify, "rollout "+id)
		case entered < core.RolloutRollingBack:
			tx.Describe(core.VerbEnvironmentSwitch, "rollout "+id)
		default:
			tx.Describe(core.VerbEnvironmentRollingBack, "rollout "+id)
		}
		return nil
	})
	view := c.State.View()
	for _, name := range services {
		svc, _ := state.Services.Get(view, name)
		if newest, _ := state.Rollouts.Get(view, core.RolloutID(name, svc.Rollouts)); newest.AbortAsked != "" &&
			!newest.Phase.Over() {
			for _, name := range services {
				c.undoing[name] = true
			}
		}
	}
	return err
}

// remove removes a copy of an environment with its services. While another service calls one of them, the copy stays,
// and the status says so.
func (c *controller) remove(ctx context.Context, name string) error {
	meta := core.VerbEnvironmentRemove.By(loop.Principal, "its time is over")
	_, err := c.State.Update(ctx, meta, func(tx *state.Tx) error {
		is, exists := state.Environments.Get(tx, name)
		if !exists || is.Until.IsZero() || c.Now().Before(is.Until) {
			return nil
		}
		if err := c.engine.DeleteEnvironmentIn(ctx, tx, &is); !core.IsConflict(err) {
			return err
		}
		return nil
	})
	return err
}
