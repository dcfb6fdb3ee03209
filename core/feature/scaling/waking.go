package scaling

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/scale"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// maxWakeTries is how often a decision is repeated after a conflict. After that the next tick decides.
const maxWakeTries = 5

// wakeServices creates the first instance of services for which requests wait.
func (c *Controller) wakeServices(ctx context.Context, due loop.Due) (time.Duration, error) {
	if due.All {
		for name := range state.Scalings.All(c.State.View()) {
			c.wake(ctx, name)
		}
	}
	for _, change := range due.Changes {
		c.wake(ctx, change.Service)
	}
	return 0, nil
}

// wake creates the first instance of a service if requests wait for it.
func (c *Controller) wake(ctx context.Context, name string) {
	for range maxWakeTries {
		view := c.State.View()
		scaling, scales := state.Scalings.Get(view, name)
		svc, exists := state.Services.Get(view, name)
		if !scales || !exists || svc.Deleting || !scaling.Spec.CanBeEmpty() || !state.RequestsWait(view, name) ||
			!isEmpty(view, &svc) {
			return
		}
		in, start := input(view, &scaling, &svc, c.Now())
		in.Waiting = true
		d := scale.Decide(in)
		d.Start = start
		if d.To == 0 {
			return // an override or a schedule keeps the count at 0
		}
		err := c.apply(ctx, d, state.Scalings.Seq(view, name))
		switch {
		case err == nil:
			c.log.Info("creating the first instance", "service", name, "why", d.Text)
			return
		case !core.IsConflict(err):
			if ctx.Err() == nil {
				c.log.Warn("cannot create the first instance, retrying at the next tick", "service", name, "error", err)
			}
			return
		}
	}
}

// isEmpty reports whether the desired count of the active revision is 0.
func isEmpty(r state.Reader, svc *core.Service) bool {
	newest, ok := state.Rollouts.Get(r, core.RolloutID(svc.Name, svc.Rollouts))
	if ok && newest.From != 0 && newest.Phase < core.RolloutSwitching {
		return newest.FromCount == 0
	}
	return svc.Count == 0
}
