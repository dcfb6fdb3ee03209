package deploy

import (
	"context"
	"fmt"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// Plan returns the changes that applying a set would make. It writes nothing. meta is that of the later apply, because
// policies may use it.
func (e *Engine) Plan(ctx context.Context, meta core.Meta, set core.Set) (core.Plan, error) {
	return e.Preview(ctx, Change{Meta: meta, Set: set})
}

// Apply makes a set the desired state: it stores new revisions and configs, and begins the rollouts. expect is that of
// Change.
func (e *Engine) Apply(
	ctx context.Context, meta core.Meta, set core.Set, expect map[string]uint64,
) (core.Applied, error) {
	request := core.RolloutRequest{Action: core.RolloutForApply}
	if by := admission.RequesterOf(ctx, meta); by.Reason != "" {
		request = by.Request(core.RolloutForApply)
	}
	return e.Submit(ctx, Change{Meta: meta, Set: set, Reason: request.Text(), Request: request, Expect: expect})
}

// Rollback rolls a service back to revision to; 0: undoes the newest deploy. Before the end of a rollout's bake it is
// an abort. If the revision is warm, the traffic has moved when Rollback returns.
func (e *Engine) Rollback(ctx context.Context, meta core.Meta, service string, to int) (core.Applied, error) {
	return e.UpdateService(ctx, meta, service, func(s *ServiceTx) (rollout.Change, error) {
		goal, err := planning.RollbackGoal(s.Tx, service, s.View.Service.Name, to)
		if err != nil {
			return rollout.Change{}, err
		}
		return s.Rollback(goal)
	})
}

// Scale changes the number of instances. It refuses services with automatic scaling, which would change the number
// again; they have overrides.
func (e *Engine) Scale(ctx context.Context, meta core.Meta, service string, count int) (core.Applied, error) {
	applied, err := e.UpdateService(ctx, meta, service, func(s *ServiceTx) (rollout.Change, error) {
		if desired := s.View.Specs[s.View.Service.Revision]; desired != nil && desired.EveryNode {
			return rollout.Change{}, core.Errorf(core.CodeConflict, "service %q has one instance on every node", service).
				WithObject(core.KindService, service).WithHint("select its nodes with a constraint block")
		}
		if scalesItself(s.Tx, service) && count != s.View.Service.Count {
			return rollout.Change{}, core.Errorf(core.CodeConflict, "service %q has automatic scaling", service).
				WithObject(core.KindService, service).
				WithHint("override it for a while: `instar service scale %s %d -for 1h`", service, count)
		}
		return s.Scale(count)
	})
	applied.Rollouts = nil // scaling is not part of a rollout
	return applied, err
}

// ReplaceInstance replaces an instance. The old one serves until the new one does.
func (e *Engine) ReplaceInstance(ctx context.Context, meta core.Meta, instance string) (core.Applied, error) {
	if caller := identity.CallerOf(ctx); caller.Role == core.AccessDeployer {
		inst, err := state.Instances.Find(e.state.View(), instance)
		if err != nil {
			return core.Applied{}, err
		}
		if err := caller.CheckScope(inst.Service); err != nil {
			return core.Applied{}, err
		}
	}
	receipt, err := e.Update(ctx, meta, func(tx *state.Tx) error {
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
		inst.AskReplacement(fmt.Sprintf("replacement requested by %s", meta.Principal))
		state.Instances.Put(tx, instance, inst)
		return nil
	})
	return core.Applied{Receipt: receipt}, err
}

// Restart replaces every instance of a service by a new one of the same revision, a few at a time. Each one serves
// until its replacement does. Only the instance of a service that must run once ends first, while requests wait.
func (e *Engine) Restart(ctx context.Context, meta core.Meta, service string) (core.Applied, error) {
	return e.UpdateService(ctx, meta, service, func(s *ServiceTx) (rollout.Change, error) {
		refused := func(reason, hint string) (rollout.Change, error) {
			return rollout.Change{}, core.Errorf(core.CodeConflict, "service %q cannot be restarted now: %s", service, reason).
				WithObject(core.KindService, service).WithHint("%s", hint)
		}
		if s.View.Service.Deleting {
			return refused("it is being deleted", "apply it again when it is deleted")
		}
		if id := state.CurrentRollout(s.Tx, s.View.Service.Name); id != "" {
			return refused(fmt.Sprintf("rollout %s is in progress, which creates new instances anyway", id),
				fmt.Sprintf("follow it with `instar rollout watch %s`", id))
		}
		for i := range s.View.Instances {
			inst := &s.View.Instances[i].Instance
			if inst.Revision != s.View.Service.Active || inst.Desired != core.DesiredRun || inst.Reason != "" || inst.Waits {
				continue
			}
			inst.AskReplacement("restart requested by " + meta.Principal)
			state.Instances.Put(s.Tx, inst.ID, *inst)
		}
		if s.Tx.Size() > core.MaxTxnBytes {
			return rollout.Change{}, core.Errorf(core.CodeTooLarge,
				"service %q has too many instances to be restarted with one command", service).
				WithObject(core.KindService, service).
				WithHint("apply it with a changed environment variable, which replaces all of them")
		}
		svc := s.View.Service
		svc.Backoff = nil // the operator may have removed the cause of failures, so the next attempt does not wait
		return rollout.Change{Service: svc}, nil
	})
}
