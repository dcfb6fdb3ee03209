package deploy

import (
	"github.com/instarhq/instar/core"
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
		if needs && p.kind == kindApply && !p.plans && s.action == core.ActionUpdate && len(s.spec.Routes) == 0 && !isCalled(r, p, s.name) {
			return core.Errorf(core.CodeInvalid, "the rollout of service %q needs requests, but the service has no route, and no other service calls it", s.name).
				WithObject(core.KindService, s.name).WithHint("add a route, or remove the strategy %q and the analysis", core.StrategyCanary)
		}
	}
	return nil
}

// hasWeightZero reports whether a canary begins without requests. Weights increase, so only the first one can be 0.
func hasWeightZero(s *core.Spec) bool {
	return len(s.Rollout.Canary) > 0 && s.Rollout.Canary[0].Weight == 0
}
