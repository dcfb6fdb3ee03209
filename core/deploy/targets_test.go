package deploy

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestFeaturesThatATrafficTargetLacks(t *testing.T) {
	scaledBy := func(m core.ScaleMeasure) *core.ScaleSpec {
		return &core.ScaleSpec{Targets: []core.ScaleTarget{{Measured: core.Measured{Measure: m}}}}
	}
	split, counts := core.Unsupported{Split: "use a gateway"}, core.Unsupported{Counts: "use a query"}
	canary := core.RolloutSpec{Canary: []core.CanaryStep{{Weight: 10}}}
	for name, c := range map[string]struct {
		lacks           core.Unsupported
		rollout         core.RolloutSpec
		scale           *core.ScaleSpec
		target, refused string
	}{
		"smoke check":                  {lacks: split, rollout: core.RolloutSpec{Smoke: []core.SmokeCheck{{Route: "web"}}}, refused: "a smoke check"},
		"smoke check of another route": {lacks: split, rollout: core.RolloutSpec{Smoke: []core.SmokeCheck{{Route: "admin"}}}},
		"canary":                       {lacks: split, rollout: canary, refused: "a canary"},
		"canary at another target":     {lacks: split, rollout: canary, target: "gateway"},
		"canary without counts":        {lacks: counts, rollout: canary},
		"error rate":                   {lacks: counts, rollout: core.RolloutSpec{MaxErrorRate: 0.1}, refused: "max_error_rate"},
		"scaling by requests":          {lacks: counts, scale: scaledBy(core.MeasureRequests), refused: "scaling by requests"},
		"scaling by CPU":               {lacks: counts, scale: scaledBy(core.MeasureCPU)},
	} {
		spec := &core.Spec{Rollout: c.rollout, Routes: []core.RouteSpec{{Name: "web", Driver: "kubernetes", Target: c.target}}}
		err := checkTrafficTarget(&proposed{name: "shop", spec: spec, scale: c.scale}, core.Target{Driver: "kubernetes", Name: "slices", Unsupported: c.lacks})
		if (err == nil) != (c.refused == "") || err != nil && !strings.Contains(err.Error(), c.refused) {
			t.Errorf("%s: got %v, want %q", name, err, c.refused)
		}
	}
}
