package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// WorkloadChecker is a Resolver that can ask a node and its compute driver about a declaration. CodeInvalid is a refusal.
type WorkloadChecker interface {
	CheckWorkload(ctx context.Context, node, service string, spec *core.Spec) error
}

// checkWorkloads refuses the declarations that no target would run. If one cannot answer, the rollout finds the mistake.
func (o *Operations) checkWorkloads(ctx context.Context, r state.Reader, set core.Set) error {
	checker, ok := o.resolver.(WorkloadChecker)
	if !ok {
		return nil
	}
	targets := planning.ComputeTargets(r)
	for i := range set.Services {
		d := &set.Services[i]
		hasSource := slices.ContainsFunc(d.Spec.Volumes, func(v core.VolumeSpec) bool { return v.Source != "" })
		if !hasSource && !can(r, core.DriverCompute, d.Spec.Compute.Driver, sdk.CapCheck) || o.isServing(r, d) {
			continue
		}
		if err := askTargets(ctx, checker, d, candidateTargets(r, d, targets)); err != nil {
			return core.Errorf(core.CodeInvalid, "service %q, %w", d.Name, err).WithObject(core.KindService, d.Name)
		}
	}
	return nil
}

// isServing reports whether a declaration is that of the serving revision. It can be applied again after a target has become stricter.
func (o *Operations) isServing(r state.Reader, d *core.Declared) bool {
	svc, _ := state.Services.Get(r, d.Name)
	active, ok := state.Revisions.Get(r, core.RevisionID(d.Name, svc.Active))
	if !ok {
		return false
	}
	stored := spec.Complete(&active.Spec, o.schemas)
	stored.Secrets = d.Spec.Secrets // they are pinned later
	before, errBefore := core.DigestJSON(stored.WithoutPins())
	after, errAfter := core.DigestJSON(d.Spec.WithoutPins())
	return errBefore == nil && errAfter == nil && before == after
}

// candidateTargets returns the targets that could get an instance if they had room. Without any, it returns the declared target on this
// node.
func candidateTargets(r state.Reader, d *core.Declared, targets []place.Target) (keys []place.Key) {
	request := planning.Request(r, d.Name, 0, 1, &d.Spec)
	request.Resources, request.Spread = core.Resources{}, nil
	for _, t := range targets {
		t.Healthy = true // a driver can check a declaration without its backend
		places, _ := place.NewLedger().Place(request, []place.Target{t})
		keys = append(keys, places...)
	}
	if len(keys) == 0 {
		return []place.Key{{Name: d.Spec.Compute.Target}}
	}
	return keys
}

// askTargets returns the first refusal, if all targets refuse a declaration.
func askTargets(ctx context.Context, checker WorkloadChecker, d *core.Declared, targets []place.Key) (refusal error) {
	for _, t := range targets {
		asked := d.Spec
		asked.Compute.Target = t.Name
		err := checker.CheckWorkload(ctx, t.Node, d.Name, &asked)
		if core.CodeOf(err) != core.CodeInvalid {
			return nil
		}
		if refusal == nil {
			refusal = err
			if len(targets) > 1 {
				refusal = fmt.Errorf("%w (node %s; the other targets refuse it, too)", err, t.Node)
			}
		}
	}
	return refusal
}

// checkPlanAfterRestore refuses a plan as long as its change would be refused.
func checkPlanAfterRestore(r state.Reader, p *proposal) error {
	if !p.plans {
		return nil
	}
	return checkNoRecovery(r)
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
