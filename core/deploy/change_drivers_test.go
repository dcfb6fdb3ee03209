package deploy

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/deploy/support"
	"github.com/instarhq/instar/core/state"
)

// A service with a volume needs a driver that supports volumes. Its rollouts use the strategy recreate.
func TestVolumesNeedADriverThatHasThem(t *testing.T) {
	o, meta := served(t), core.Meta{Principal: "local:ann", Verb: "service.apply"}
	set := declare("three")
	set.Services[0].Count = 1
	set.Services[0].Spec.Rollout = core.RolloutSpec{}
	set.Services[0].Spec.Volumes = []core.VolumeSpec{{Name: "data", Path: "data"}}
	if _, err := o.Plan(t.Context(), meta, set); core.CodeOf(err) != core.CodeInvalid ||
		!strings.Contains(err.Error(), "does not support volumes") {
		t.Errorf("with a driver that has no volumes: %v", err)
	}
	o.write(t, func(tx *state.Tx) {
		state.Drivers.Put(tx, core.DriverID("n1", core.DriverCompute, "process"),
			core.Driver{
				Format: core.Format, Node: "n1", Kind: core.DriverCompute, Name: "process", Version: "1.0.0",
				Capabilities: []string{"volumes"},
			})
		planning.PutVolumes(tx, "shop", "n1", &set.Services[0].Spec, time.Now())
	})
	plan, err := o.Plan(t.Context(), meta, set)
	if err != nil {
		t.Fatal(err)
	}
	if p := plan.Services[0]; p.Strategy != core.StrategyRecreate || len(p.Volumes) != 1 ||
		p.Volumes[0] != "volume shop/data is on node n1" {
		t.Errorf("the plan has strategy %s and volumes %q", p.Strategy, p.Volumes)
	}
	set.Services[0].Spec.Volumes[0].Source = "engine:shop"
	if _, err := o.Plan(t.Context(), meta, set); core.CodeOf(err) != core.CodeInvalid ||
		!strings.Contains(err.Error(), "a volume of a container engine, which the compute driver process does not support") {
		t.Errorf("with a driver that has no engine: %v", err)
	}
}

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
		"smoke check": {
			lacks: split, rollout: core.RolloutSpec{Smoke: []core.SmokeCheck{{Route: "web"}}}, refused: "a smoke check",
		},
		"smoke check of another route": {lacks: split, rollout: core.RolloutSpec{Smoke: []core.SmokeCheck{{Route: "admin"}}}},
		"canary":                       {lacks: split, rollout: canary, refused: "a canary"},
		"canary at another target":     {lacks: split, rollout: canary, target: "gateway"},
		"canary without counts":        {lacks: counts, rollout: canary},
		"error rate": {
			lacks: counts, rollout: core.RolloutSpec{MaxErrorRate: 0.1}, refused: "max_error_rate",
		},
		"scaling by requests": {
			lacks: counts, scale: scaledBy(core.MeasureRequests), refused: "scaling by requests",
		},
		"scaling by CPU": {lacks: counts, scale: scaledBy(core.MeasureCPU)},
	} {
		spec := &core.Spec{
			Rollout: c.rollout, Routes: []core.RouteSpec{{Name: "web", Driver: "kubernetes", Target: c.target}},
		}
		err := (&support.Service{Name: "shop", Spec: spec, Scale: c.scale}).CheckTraffic(
			core.Target{Driver: "kubernetes", Name: "slices", Unsupported: c.lacks})
		if (err == nil) != (c.refused == "") || err != nil && !strings.Contains(err.Error(), c.refused) {
			t.Errorf("%s: got %v, want %q", name, err, c.refused)
		}
	}
}

// The driver of the test has only the capability "secrets".
func TestPortInConfigNeedsNumberOrCapability(t *testing.T) {
	for number, want := range map[int]core.Code{0: core.CodeUnsupported, 8080: ""} {
		o, set := secretive(t), declare("three")
		data := []byte("listen ${port.admin}")
		set.Configs = append(set.Configs, core.Config{
			Format: core.Format, Name: "admin", Digest: core.DigestBytes(data), Data: data,
		})
		s := &set.Services[0].Spec
		s.Ports = append(s.Ports, core.Port{Name: "admin", Number: number})
		s.Mounts = append(s.Mounts, core.Mount{
			Config: "admin", Digest: core.DigestBytes(data), Path: "admin.conf", Values: []string{"port.admin"},
		})
		_, err := o.Plan(t.Context(), core.Meta{Principal: "local:ann", Verb: "service.apply"}, set)
		if want == "" && err != nil || want != "" && core.CodeOf(err) != want {
			t.Errorf("number %d: %v, want the code %q", number, err, want)
		}
	}
}
