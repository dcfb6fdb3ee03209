// Package support says what the targets of a service cannot do for it. Plans refuse such declarations.
package support

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// RecipeGap says why the scan of an artifact is incomplete if its driver has sdk.CapRecipes.
const RecipeGap = "it only describes what to create, and does not contain the software that runs there"

// Service is a declared service.
type Service struct {
	Name  string
	Spec  *core.Spec
	Scale *core.ScaleSpec
	IsNew bool // the change replaces its instances
}

// Check refuses a service that relies on a feature which its targets lack. Otherwise a smoke check would pass at the
// old revision, and the service would look idle and free of errors.
func (s *Service) Check(r state.Reader) error {
	for _, t := range targetsOf(r, core.DriverTraffic) {
		if err := s.CheckTraffic(t.Target); err != nil {
			return err
		}
	}
	return cmp.Or(s.checkAnalysis(r), s.checkUsage(r), s.checkSecrets(r), s.checkPrefer(r), s.checkDirect(r))
}

// checkUsage lets a service keep the measures that it has, so that it can still be released. The status names them.
func (s *Service) checkUsage(r state.Reader) error {
	stored, _ := state.Scalings.Get(r, s.Name)
	for _, m := range []core.ScaleMeasure{core.MeasureCPU, core.MeasureMemory} {
		if !ScalesBy(s.Scale, m) || ScalesBy(&stored.Spec, m) {
			continue
		}

		why := s.computesLack(r, func(t *target) string { return WhyNoUsage(r, t.node, &t.Target) })
		if why != "" {
			return s.refuse(why, "scales by %s, which its compute target cannot measure", m)
		}
	}
	return nil
}

func (s *Service) checkSecrets(r state.Reader) error {
	if !s.IsNew || len(s.Spec.InstanceSecrets()) == 0 {
		return nil
	}

	why := s.computesLack(r, func(t *target) string { return t.Unsupported.Secrets })
	if why != "" {
		return s.refuse(why, "uses secrets, which its compute target does not support")
	}
	return nil
}

func (s *Service) refuse(hint, format string, args ...any) error {
	return core.Errorf(core.CodeInvalid, "service %q %s", s.Name, fmt.Sprintf(format, args...)).
		WithObject(core.KindService, s.Name).WithHint("%s", hint)
}

// computesLack returns a reason if there is one for every compute target of the service.
func (s *Service) computesLack(r state.Reader, lacks func(*target) string) (why string) {
	compute := s.Spec.Compute
	for _, t := range targetsOf(r, core.DriverCompute) {
		if t.Driver != compute.Driver || t.Name != cmp.Or(compute.Target, t.Name) {
			continue
		}
		why = lacks(&t)
		if why == "" {
			break
		}
	}
	return why
}

// WhyNoUsage says why a compute target never measures its instances; empty if it may.
func WhyNoUsage(r state.Reader, node string, t *core.Target) string {
	d, isKnown := state.Drivers.Get(r, core.DriverID(node, t.Kind, t.Driver))
	if isKnown && !slices.Contains(d.Capabilities, string(sdk.CapUsage)) {
		return fmt.Sprintf("the driver %s lacks the capability %q; scale by requests or by a query", t.Driver, sdk.CapUsage)
	}
	return t.Unsupported.Usage
}

// ScalesBy reports whether a target or step has one of some measures. scale may be nil.
func ScalesBy(scale *core.ScaleSpec, of ...core.ScaleMeasure) bool {
	if scale == nil {
		return false
	}
	return slices.ContainsFunc(scale.Targets, func(t core.ScaleTarget) bool { return slices.Contains(of, t.Measure) }) ||
		slices.ContainsFunc(scale.Steps, func(s core.ScaleStep) bool { return slices.Contains(of, s.Measure) })
}

// Workload returns the spec that a compute driver checks. A spec has no count, so its strategy says whether instances
// overlap.
func Workload(d *core.Declared) core.Spec {
	spec := d.Spec
	if d.Count > 1 || d.Scale != nil && d.Scale.Max > 1 {
		spec.Rollout.Strategy = core.StrategyRolling
	}
	return spec
}

// target is a target of one node.
type target struct {
	core.Target
	node string
}

func targetsOf(r state.Reader, kind core.DriverKind) []target { return derivedTargets.Of(r)[kind] }

var derivedTargets = state.Derive(func(r state.Reader) map[core.DriverKind][]target {
	all := map[core.DriverKind][]target{}
	for name, node := range state.Nodes.All(r) {
		for _, t := range node.Targets {
			if !state.IsRemoved(r, name) {
				all[t.Kind] = append(all[t.Kind], target{t, name})
			}
		}
	}
	return all
}, core.KindNode, core.KindMember)
