package operations

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// WorkloadChecker is a Resolver that can ask a compute driver about a declaration.
type WorkloadChecker interface {
	CheckWorkload(ctx context.Context, service string, spec *core.Spec) error
}

// checkWorkloads refuses the declarations that their drivers call invalid. If a driver cannot answer, the rollout finds the mistake.
func (o *Operations) checkWorkloads(ctx context.Context, r state.Reader, set core.Set) error {
	checker, ok := o.resolver.(WorkloadChecker)
	if !ok {
		return nil
	}
	for i := range set.Services {
		d := &set.Services[i]
		if !can(r, core.DriverCompute, d.Spec.Compute.Driver, sdk.CapCheck) {
			continue
		}
		if err := checker.CheckWorkload(ctx, d.Name, &d.Spec); core.CodeOf(err) == core.CodeInvalid {
			return core.Errorf(core.CodeInvalid, "service %q, compute %q: %w", d.Name, d.Spec.Compute.Driver, err).WithObject(core.KindService, d.Name)
		}
	}
	return nil
}

// checkTrafficTargets refuses declarations that rely on a feature which a target of their routes lacks. Otherwise a smoke check would
// pass at the old revision, and a service would look idle and free of errors.
func checkTrafficTargets(r state.Reader, p *proposal) error {
	if p.by != verbPlan && p.by != verbApply {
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
