package recovery

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/findings"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/core/state/targets"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// settleEvery is the interval in which the recovery is checked.
	settleEvery = 2 * time.Second
	// maxSweep limits how many findings one transaction deletes.
	maxSweep = 5000
)

// Loop returns the loop over the recovery.
func Loop() loop.Loop {
	return loop.Loop{
		Name: "recovery",
		Writes: []core.Kind{
			core.KindRecovery, core.KindFinding, core.KindInstance, core.KindInstanceStatus, core.KindRollout,
			core.KindVolumeSnapshot, core.KindVolumeRestore, core.KindVolumeMove, core.KindVolumeStatus, core.KindLease,
		},
		DuringRecovery: true,
		Every:          settleEvery,
		Retry:          retry.Backoff{First: settleEvery, Most: settleEvery},
		Start:          func(term *loop.Term) loop.Reconciler { return &controller{term} },
	}
}

type controller struct{ *loop.Term }

// Round takes the next step of the recovery, if there is one.
func (c *controller) Round(ctx context.Context, _ loop.Due) (time.Duration, error) {
	return 0, c.step(ctx)
}

func (c *controller) step(ctx context.Context) error {
	view := c.State.View()
	r, ok := state.Recoveries.Get(view, core.RecoveryObject)
	switch {
	case !ok:
		return nil
	case r.Approved.IsZero():
		if !r.Rebuild || !hasListed(view) || len(Unreported(view)) > 0 {
			return nil
		}
		c.Log.Info("every target has reported its instances, rebuilding")
		meta := core.VerbRecoveryApprove.By(loop.Principal, "asked for at the restore (-rebuild)")
		_, err := Approve(ctx, c.State, meta, core.ApproveRequest{}, c.Now)
		return err
	case r.Moved.IsZero():
		if lag := routesLag(view); lag != "" {
			c.Log.Debug("a route is not in effect yet", "waiting_for", lag)
			return nil
		}
		if name := waitingService(view, c.Now()); name != "" {
			c.Log.Debug("a service waits for those that it depends on", "service", name)
			return nil
		}
		return c.finishMove(ctx)
	}
	return c.sweep(ctx)
}

// waitingService names a service that lacks instances and waits for others. It would not wait without the recovery.
func waitingService(r state.Reader, now time.Time) string {
	for name, svc := range state.Services.All(r) {
		if len(planning.AwaitedAfterRestore(r, &svc)) > 0 && now.Before(planning.RestoreWaitEnd(r, name)) &&
			state.IsAbsent(r, name, nil) {
			return name
		}
	}
	return ""
}

func hasListed(r state.Reader) bool {
	for _, f := range state.Findings.All(r) {
		if f.Class == core.ClassListed {
			return true
		}
	}
	return false
}

func (c *controller) finishMove(ctx context.Context) error {
	meta := core.VerbRecoveryMoved.By(loop.Principal, "all routes of the restored state are in effect")
	_, err := c.State.Update(ctx, meta, func(tx *state.Tx) error {
		r, ok := state.Recoveries.Get(tx, core.RecoveryObject)
		if !ok || !r.Moved.IsZero() || routesLag(tx) != "" {
			return nil
		}
		r.Moved = c.Now().UTC().Round(0)
		state.Recoveries.Put(tx, core.RecoveryObject, r)
		return nil
	})
	return err
}

// sweep deletes the findings, and then the recovery. A finding of an unknown instance that must end stays until its
// agent has destroyed the instance. That of another running unknown instance outlasts the recovery, so that it stays
// visible.
func (c *controller) sweep(ctx context.Context) error {
	meta := core.VerbRecoveryEnd.By(loop.Principal, "the running instances match the restored state")
	_, err := c.State.Update(ctx, meta, func(tx *state.Tx) error {
		r, ok := state.Recoveries.Get(tx, core.RecoveryObject)
		if !ok {
			return nil
		}
		var done []string
		left := false
		for id, f := range state.Findings.All(tx) {
			switch {
			case targets.IsPaused(tx, f.Driver, f.Target):
			case r.DestroyUnknown && f.Class == core.ClassUnknown:
				left = true
			case findings.IsUnknownRunning(tx, &f):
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
	if id := awaitedTarget(r); id != "" {
		return "target " + id + " is paused"
	}

	floor := state.RouteFloor(r)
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

// laggingTarget names a target that has not applied a route yet; empty if all have.
func laggingTarget(r state.Reader, route *core.Route) string {
	_, lack := planning.Confirmations(r, route)
	for at := range lack {
		return at
	}

	// Unknown instances end after the move, and a target that cannot be controlled may still send to them.
	return planning.FindUncontrolled(r, &route.Spec)
}
