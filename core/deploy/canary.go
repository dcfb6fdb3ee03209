package deploy

import (
	"context"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// checkSticky refuses sticky rollouts whose traffic driver cannot keep clients at a revision.
func checkSticky(r state.Reader, p *proposal) error {
	for s := range p.changes {
		for i := range s.spec.Routes {
			route := &s.spec.Routes[i]
			if s.spec.Rollout.Sticky != 0 && s.action != core.ActionScale && route.Protocol == core.ProtocolHTTP && !can(r, core.DriverTraffic, route.Driver, sdk.CapSticky) {
				return core.Errorf(core.CodeInvalid, "the rollout of service %q is sticky, and the traffic driver %s cannot keep clients at a revision", s.name, route.Driver).
					WithObject(core.KindRoute, route.Name).WithHint("remove sticky, or use a driver that lists the capability \"sticky\" on every node: instar driver list")
			}
		}
	}
	return nil
}

// checkRequests refuses to update a service with a canary, or with an analysis of requests, if it gets no requests. A first revision needs
// none, so its callers can be applied later.
func checkRequests(r state.Reader, p *proposal) error {
	for s := range p.changes {
		declared := &s.spec.Rollout
		needs := len(declared.Canary) > 0 || declared.Analysis != nil && len(declared.Analysis.Queries) == 0
		if needs && p.by == verbApply && s.action == core.ActionUpdate && len(s.spec.Routes) == 0 && !isCalled(r, p, s.name) {
			return core.Errorf(core.CodeInvalid, "the rollout of service %q needs requests, but the service has no route, and no other service calls it", s.name).
				WithObject(core.KindService, s.name).WithHint("add a route, or remove the strategy %q and the analysis", core.StrategyCanary)
		}
	}
	return nil
}

// PauseRollout keeps a canary in its current step.
func (o *Operations) PauseRollout(ctx context.Context, meta core.Meta, id string) (core.Applied, error) {
	return o.changeRollout(ctx, meta, id, rollout.Pause)
}

// ResumeRollout ends a pause, or a step that lasts until an operator ends it.
func (o *Operations) ResumeRollout(ctx context.Context, meta core.Meta, id string) (core.Applied, error) {
	return o.changeRollout(ctx, meta, id, rollout.Resume)
}

// PromoteRollout ends the current step of a canary. With full the new revision gets every request.
func (o *Operations) PromoteRollout(ctx context.Context, meta core.Meta, id string, full bool) (core.Applied, error) {
	return o.changeRollout(ctx, meta, id, func(v rollout.View, by string) (rollout.Change, error) { return rollout.Promote(v, full, by) })
}

// changeRollout changes the rollout in progress of a service.
func (o *Operations) changeRollout(ctx context.Context, meta core.Meta, id string, change func(v rollout.View, by string) (rollout.Change, error)) (core.Applied, error) {
	service, _, _ := strings.Cut(id, "/")
	return o.verb(ctx, meta, service, func(tx *state.Tx, view *rollout.View) (rollout.Change, error) {
		r, ok := state.Rollouts.Get(tx, id)
		if !ok {
			return rollout.Change{}, core.Errorf(core.CodeNotFound, "no rollout %q", id).
				WithObject(core.KindRollout, id).WithHint("`instar rollout list` lists the rollouts")
		}
		if r.Phase.Over() {
			return rollout.Change{}, core.Errorf(core.CodeConflict, "rollout %s has already ended: %s", id, r.Phase).WithObject(core.KindRollout, id).
				WithHint("`instar rollout list %s -active` shows the current one", service)
		}
		return change(*view, meta.Principal)
	})
}

// hasWeightZero reports whether a canary begins without requests. Weights increase, so only the first one can be 0.
func hasWeightZero(s *core.Spec) bool {
	return len(s.Rollout.Canary) > 0 && s.Rollout.Canary[0].Weight == 0
}
