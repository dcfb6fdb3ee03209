package deploy

import (
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// checkPlanAfterRestore refuses a plan as long as its change would be refused.
func checkPlanAfterRestore(r state.Reader, p *proposal) error {
	if !p.plans {
		return nil
	}
	return state.CheckNotFrozen(r)
}

// checkTrafficTargets refuses declarations that rely on a feature which a target of their routes lacks. Otherwise a smoke check would
// pass at the old revision, and a service would look idle and free of errors.
func checkTrafficTargets(r state.Reader, p *proposal) error {
	if p.kind != kindApply {
		return nil // a rollback must stay possible
	}
	for _, node := range state.Nodes.All(r) {
		for _, target := range node.Targets {
			if target.Kind != core.DriverTraffic || target.Unsupported == (core.Unsupported{}) {
				continue
			}
			for i := range p.services {
				if err := checkTrafficTarget(&p.services[i], target); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func checkTrafficTarget(s *proposed, target core.Target) error {
	if s.spec == nil {
		return nil
	}
	rollout, lacks := &s.spec.Rollout, target.Unsupported
	for _, route := range s.spec.Routes {
		if !route.IsCarriedBy(target.Driver, target.Name) {
			continue
		}
		for _, feature := range []struct {
			name, reason string
			isUsed       bool
		}{
			{"a smoke check", lacks.Split, slices.ContainsFunc(rollout.Smoke, func(c core.SmokeCheck) bool { return c.Route == route.Name })},
			{"a canary", lacks.Split, len(rollout.Canary) > 0},
			{"max_error_rate", lacks.Counts, rollout.MaxErrorRate > 0},
			{"scaling by requests", lacks.Counts, isScaledByTraffic(s.scale)},
		} {
			if feature.isUsed && feature.reason != "" {
				return core.Errorf(core.CodeInvalid, "service %q has %s, which the traffic target %s %q does not support", s.name, feature.name, target.Driver, target.Name).
					WithObject(core.KindRoute, route.Name).WithHint("%s", feature.reason)
			}
		}
	}
	return nil
}

func isScaledByTraffic(scale *core.ScaleSpec) bool {
	counted := []core.ScaleMeasure{core.MeasureRequests, core.MeasureInFlight, core.MeasureLatency}
	return scale != nil && (slices.ContainsFunc(scale.Targets, func(t core.ScaleTarget) bool { return slices.Contains(counted, t.Measure) }) ||
		slices.ContainsFunc(scale.Steps, func(s core.ScaleStep) bool { return slices.Contains(counted, s.Measure) }))
}

// checkEmpty refuses automatic scaling to 0 instances if it could not scale up again.
func checkEmpty(r state.Reader, p *proposal) error {
	for s := range p.changes {
		if s.scale == nil || !s.scale.CanBeEmpty() {
			continue
		}
		refused := func(reason, hint string) error {
			return core.Errorf(core.CodeInvalid, "service %q cannot be scaled to 0 instances: %s", s.name, reason).
				WithObject(core.KindService, s.name).WithHint("%s", hint)
		}
		for i := range s.spec.Routes {
			route := &s.spec.Routes[i]
			if !canHold(r, route.Driver) {
				return refused(fmt.Sprintf("without instances the requests of route %q must wait, and the traffic driver %s cannot hold them", route.Name, route.Driver),
					"set min = 1, or use a traffic driver that can, such as proxy")
			}
		}
		if len(s.spec.Routes) == 0 && !isCalled(r, p, s.name) && !slices.ContainsFunc(s.scale.Targets, func(t core.ScaleTarget) bool { return t.Measure == core.MeasureQuery }) {
			return refused("a service without instances has no measurements, except for a target with a query", "set min = 1")
		}
	}
	return nil
}

// canHold reports whether a traffic driver can hold requests, on every node that has it.
func canHold(r state.Reader, driver string) bool {
	return can(r, core.DriverTraffic, driver, sdk.CapHold)
}

// warnNotHeld warns of routes that refuse requests while the instance of a service is replaced.
func warnNotHeld(r state.Reader, s *core.Spec) (warnings []string) {
	if s.Rollout.Strategy != core.StrategyRecreate {
		return nil
	}
	for i := range s.Routes {
		if route := &s.Routes[i]; !canHold(r, route.Driver) {
			warnings = append(warnings, fmt.Sprintf("requests of route %q fail between the end of the old instance and the start of the new one: the traffic driver %s cannot hold them, unlike proxy",
				route.Name, route.Driver))
		}
	}
	return warnings
}
