package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// Rollback rolls a service back to revision to; 0: undoes the newest deploy. Before the end of a rollout's bake it is an abort. If the revision is
// warm, the traffic has moved when Rollback returns.
func (o *Operations) Rollback(ctx context.Context, meta core.Meta, service string, to int) (core.Applied, error) {
	return o.rollback(ctx, meta, service, to, func(*state.Tx, *rollout.View, *rollout.Change) error { return nil })
}

// rollback is Rollback. extend adds writes to its transaction.
func (o *Operations) rollback(ctx context.Context, meta core.Meta, service string, to int, extend func(*state.Tx, *rollout.View, *rollout.Change) error) (core.Applied, error) {
	reason := "rollback requested by " + meta.Principal
	asked := &proposal{by: verbRollback, requester: requesterOf(ctx, meta)}
	applied, err := o.verb(ctx, meta, service, func(tx *state.Tx, view *rollout.View) (rollout.Change, error) {
		if err := mayEndRollout(tx, identity.CallerOf(ctx), service); err != nil {
			return rollout.Change{}, err
		}
		var history []core.Rollout
		for _, r := range state.Rollouts.By(tx, state.ByService, service) {
			history = append(history, r)
			planning.AddSpec(tx, view, r.From)
		}
		planning.AddSpec(tx, view, to)
		c, err := rollout.Rollback(*view, to, history, reason, o.now())
		if err != nil {
			return c, err
		}
		back := proposed{
			name: service, action: core.ActionNone, revision: c.Goal, count: c.Service.Count, spec: view.Specs[c.Goal], served: rollout.HasServed(history, c.Goal),
		}
		if c.Begun != nil { // otherwise it only aborts the current rollout
			back.action = core.ActionReturn
			if err := checkRollsBackAlone(tx, service); err != nil {
				return c, err
			}
		}
		asked.services = []proposed{back}
		if err := o.admit(tx, asked); err != nil {
			return c, err
		}
		err = extend(tx, view, &c)
		return c, err
	})
	applied.Policies = asked.verdicts
	return applied, err
}

// Scale changes the number of instances. It refuses services with automatic scaling, which would change the number again; Override is for them.
func (o *Operations) Scale(ctx context.Context, meta core.Meta, service string, count int) (core.Applied, error) {
	asked := &proposal{by: verbScale, requester: requesterOf(ctx, meta)}
	applied, err := o.verb(ctx, meta, service, func(tx *state.Tx, view *rollout.View) (rollout.Change, error) {
		if s, ok := state.Scalings.Get(tx, service); ok && s.Spec.Mode == core.ScaleActs && count != view.Service.Count {
			return rollout.Change{}, core.Errorf(core.CodeConflict, "service %q has automatic scaling", service).
				WithObject(core.KindService, service).WithHint("override it for a while: `instar service scale %s %d -for 1h`", service, count)
		}
		return o.scaleTo(tx, view, count, asked)
	})
	applied.Rollouts, applied.Policies = nil, asked.verdicts // scaling is not part of a rollout
	return applied, err
}

// scaleTo returns the change to another count, if it is admitted. It completes the proposal, which has the requester.
func (o *Operations) scaleTo(r state.Reader, view *rollout.View, count int, scaled *proposal) (rollout.Change, error) {
	scaled.services, scaled.verdicts = nil, nil
	if count == view.Service.Count {
		return rollout.Scale(*view, count)
	}
	for _, revision := range slices.Compact([]int{view.Service.Active, view.Service.Revision}) {
		scaled.services = append(scaled.services, proposed{name: view.Service.Name, action: core.ActionScale, revision: revision, count: count, spec: view.Specs[revision]})
	}
	if err := o.admit(r, scaled); err != nil {
		return rollout.Change{}, err
	}
	return rollout.Scale(*view, count)
}

// Delete deletes a service with its instances and routes.
func (o *Operations) Delete(ctx context.Context, meta core.Meta, service string) (core.Applied, error) {
	applied, err := o.verb(ctx, meta, service, func(tx *state.Tx, view *rollout.View) (rollout.Change, error) {
		if err := checkNotCalled(tx, service); err != nil {
			return rollout.Change{}, err
		}
		if err := mayEndRollout(tx, identity.CallerOf(ctx), service); err != nil {
			return rollout.Change{}, err
		}
		leaveEnvironment(tx, service)
		return rollout.Delete(*view, o.now()), nil
	})
	applied.Rollouts = nil
	return applied, err
}

// Abort aborts a rollout in progress. Before the switch it fails; after the switch it is rolled back. If the rollout has ended in one of these ways
// already, nothing changes.
func (o *Operations) Abort(ctx context.Context, meta core.Meta, id string) (core.Applied, error) {
	service, _, _ := strings.Cut(id, "/")
	return o.verb(ctx, meta, service, func(tx *state.Tx, view *rollout.View) (rollout.Change, error) {
		r, ok := state.Rollouts.Get(tx, id)
		switch {
		case !ok:
			return rollout.Change{}, core.Errorf(core.CodeNotFound, "no rollout %q", id).
				WithObject(core.KindRollout, id).WithHint("`instar rollout list` lists the rollouts")
		case r.Phase == core.RolloutRolledBack, r.Phase == core.RolloutFailed && r.SwitchedAt.IsZero():
			note := fmt.Sprintf("rollout %s has already ended: %s", id, r.Phase)
			return rollout.Change{Service: view.Service, Goal: view.Service.Active, Note: note}, nil
		case r.Phase.Over():
			return rollout.Change{}, core.Errorf(core.CodeConflict, "rollout %s has already ended: %s", id, r.Phase).
				WithObject(core.KindRollout, id).WithHint("to return to an earlier revision: `instar rollback %s`", service)
		}
		if err := mayEndRollout(tx, identity.CallerOf(ctx), service); err != nil {
			return rollout.Change{}, err
		}
		return rollout.Abort(*view, "abort requested by "+meta.Principal)
	})
}

// ReplaceInstance replaces an instance. The old one serves until the new one does.
func (o *Operations) ReplaceInstance(ctx context.Context, meta core.Meta, instance string) (core.Applied, error) {
	receipt, err := o.state.Update(ctx, meta, func(tx *state.Tx) error {
		inst, ok := state.Instances.Get(tx, instance)
		switch {
		case !ok:
			return core.Errorf(core.CodeNotFound, "no instance %q", instance).
				WithObject(core.KindInstance, instance).WithHint("`instar instance list` lists the instances")
		case inst.Desired != core.DesiredRun:
			return core.Errorf(core.CodeConflict, "instance %s is already draining: %s", instance, inst.Reason).
				WithObject(core.KindInstance, instance)
		case inst.Reason != "":
			return nil // it is being replaced already
		}
		inst.Reason = fmt.Sprintf("replacement requested by %s", meta.Principal)
		state.Instances.Put(tx, instance, inst)
		return nil
	})
	return core.Applied{Receipt: receipt}, err
}

// Restart replaces every instance of a service by a new one of the same revision, a few at a time. Each one serves until its replacement does. Only
// the instance of a service that must run once ends first, while requests wait.
func (o *Operations) Restart(ctx context.Context, meta core.Meta, service string) (core.Applied, error) {
	return o.verb(ctx, meta, service, func(tx *state.Tx, view *rollout.View) (rollout.Change, error) {
		refused := func(reason, hint string) (rollout.Change, error) {
			return rollout.Change{}, core.Errorf(core.CodeConflict, "service %q cannot be restarted now: %s", service, reason).
				WithObject(core.KindService, service).WithHint("%s", hint)
		}
		if view.Service.Deleting {
			return refused("it is being deleted", "apply it again when it is deleted")
		}
		if id := currentRollout(tx, service); id != "" {
			return refused(fmt.Sprintf("rollout %s is in progress, which creates new instances anyway", id), fmt.Sprintf("follow it with `instar rollout watch %s`", id))
		}
		for i := range view.Instances {
			inst := &view.Instances[i].Instance
			if inst.Revision != view.Service.Active || inst.Desired != core.DesiredRun || inst.Reason != "" || inst.Waits {
				continue
			}
			inst.Reason = "restart requested by " + meta.Principal
			state.Instances.Put(tx, inst.ID, *inst)
		}
		if tx.Size() > core.MaxTxnBytes {
			return rollout.Change{}, core.Errorf(core.CodeTooLarge, "service %q has too many instances to be restarted with one command", service).
				WithObject(core.KindService, service).WithHint("apply it with a changed environment variable, which replaces all of them")
		}
		return rollout.Change{Service: view.Service}, nil
	})
}
