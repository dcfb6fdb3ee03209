// Package recovery is the leader's loop over the recovery after a restore. It approves the recovery if the operator
// asked for that at the restore, and ends it when all routes are in effect. core/state/recovery/DESIGN.md describes
// recoveries.
package recovery

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/recovery"
)

const (
	principal = "controller"
	// settleEvery is the interval in which the recovery is checked.
	settleEvery = 2 * time.Second
	// maxSweep limits how many findings one transaction deletes.
	maxSweep = 5000
)

// Config configures a Controller. State is required.
type Config struct {
	State  *state.State
	Now    func() time.Time // nil: time.Now
	Logger hclog.Logger     // nil: none
}

// Controller runs while its node is the leader.
type Controller struct {
	state *state.State
	now   func() time.Time
	log   hclog.Logger
}

// New returns a controller.
func New(config Config) *Controller {
	c := &Controller{state: config.State, now: config.Now, log: config.Logger}
	if c.now == nil {
		c.now = time.Now
	}
	if c.log == nil {
		c.log = hclog.NewNullLogger()
	}
	c.log = c.log.Named("recovery")
	return c
}

// Run runs until ctx ends, and returns its error.
func (c *Controller) Run(ctx context.Context) error {
	watch := c.state.Watch()
	defer watch.Stop()
	if err := c.state.Ready(ctx); err != nil {
		return err
	}
	ticker := time.NewTicker(settleEvery)
	defer ticker.Stop()
	for {
		if err := c.step(ctx); err != nil && ctx.Err() == nil {
			c.log.Warn("cannot continue the recovery, retrying", "in", settleEvery, "error", err)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
		watch.Take() // only so that changes do not accumulate
	}
}

func (c *Controller) step(ctx context.Context) error {
	view := c.state.View()
	r, ok := state.Recoveries.Get(view, core.RecoveryObject)
	switch {
	case !ok:
		return nil
	case r.Approved.IsZero():
		if !r.Rebuild || !hasListed(view) || len(recovery.Unreported(view)) > 0 {
			return nil
		}
		c.log.Info("every target has reported its instances, rebuilding")
		meta := core.Meta{Principal: principal, Verb: "recovery.approve", Reason: "asked for at the restore (-rebuild)"}
		_, err := recovery.Approve(ctx, c.state, meta, core.ApproveRequest{}, c.now)
		return err
	case r.Moved.IsZero():
		if lag := routesLag(view); lag != "" {
			c.log.Debug("a route is not in effect yet", "waiting_for", lag)
			return nil
		}
		return c.finishMove(ctx)
	}
	return c.sweep(ctx)
}

func hasListed(r state.Reader) bool {
	for _, f := range state.Findings.All(r) {
		if f.Class == core.ClassListed {
			return true
		}
	}
	return false
}

func (c *Controller) finishMove(ctx context.Context) error {
	meta := core.Meta{Principal: principal, Verb: "recovery.moved", Reason: "all routes of the restored state are in effect"}
	_, err := c.state.Update(ctx, meta, func(tx *state.Tx) error {
		r, ok := state.Recoveries.Get(tx, core.RecoveryObject)
		if !ok || !r.Moved.IsZero() || routesLag(tx) != "" {
			return nil
		}
		r.Moved = c.now().UTC().Round(0)
		state.Recoveries.Put(tx, core.RecoveryObject, r)
		return nil
	})
	return err
}

// sweep deletes the findings, and then the recovery. A finding of an unknown instance that must end stays until its
// agent has destroyed the instance. That of another running unknown instance outlasts the recovery, so that it stays visible.
func (c *Controller) sweep(ctx context.Context) error {
	meta := core.Meta{Principal: principal, Verb: "recovery.end", Reason: "the running instances match the restored state"}
	_, err := c.state.Update(ctx, meta, func(tx *state.Tx) error {
		r, ok := state.Recoveries.Get(tx, core.RecoveryObject)
		if !ok {
			return nil
		}
		var done []string
		left := false
		for id, f := range state.Findings.All(tx) {
			switch {
			case r.DestroyUnknown && f.Class == core.ClassUnknown:
				left = true
			case recovery.IsUnknownRunning(tx, &f):
			case len(done) == maxSweep:
				left = true
			default:
				done = append(done, id)
			}
		}
		for _, id := range done {
			state.Findings.Delete(tx, id)
		}
		if !left {
			state.Recoveries.Delete(tx, core.RecoveryObject)
		}
		return nil
	})
	return err
}

// routesLag says which route is not in effect yet with a generation above the floor; empty if all are.
func routesLag(r state.Reader) string {
	floor := recovery.Floor(r)
	for name, service := range state.Services.All(r) {
		revision, ok := state.Revisions.Get(r, core.RevisionID(name, service.Active))
		if !ok || service.Deleting {
			continue
		}
		for i := range revision.Spec.Routes {
			spec := &revision.Spec.Routes[i]
			route, ok := state.Routes.Get(r, spec.Name)
			if !ok || route.Generation <= floor {
				return "route " + spec.Name + " has not been written"
			}
			if at := laggingTarget(r, &route); at != "" {
				return "route " + spec.Name + " is not in effect at " + at
			}
		}
	}
	return ""
}

// laggingTarget names a healthy target that has not applied a route yet; empty if all have.
func laggingTarget(r state.Reader, route *core.Route) string {
	has := map[string]uint64{}
	for id, s := range state.RouteStatuses.By(r, state.ByParent, route.Name) {
		has[id] = s.Generation
	}
	for name, node := range state.Nodes.All(r) {
		if s, ok := state.NodeStatuses.Get(r, name); ok && s.State != core.NodeReady {
			continue
		}
		for _, t := range node.Targets {
			carries := t.Kind == core.DriverTraffic && t.Healthy && route.Spec.IsCarriedBy(t.Driver, t.Name)
			if carries && has[core.RouteStatusID(route.Name, name, t.Name)] < route.Generation {
				return name + "/" + t.Name
			}
		}
	}
	return ""
}
