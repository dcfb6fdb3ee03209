package rollout_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

func TestFailedSmokeCheckEndsTheRollout(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = specOf("web")
	w.specs[2].Rollout.Smoke = []core.SmokeCheck{{Route: "web"}}
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutVerifying)
	for !w.smoke(&w.targets[1], "GET /: status 500") {
		for _, id := range w.live(2) {
			w.step(id)
		}
		w.plan(99)
		w.applyRoute(&w.targets[0], "web")
		w.applyRoute(&w.targets[1], "web")
	}
	w.reportRoute(&w.targets[0], "web")
	w.reportRoute(&w.targets[1], "web")
	w.plan(99)
	if r := w.rollout(); r.Phase != core.RolloutFailed ||
		r.Failure.Message != "smoke check at n2/local: GET /: status 500" {
		t.Errorf("%s: %+v", r.Phase, r.Failure)
	}
	wantEnd(t, w, 1, 3)
}

// twoDrivers returns a world whose rollout waits for the smoke checks of two routes of different drivers. Both drivers
// have a target with the same name on n1.
func twoDrivers(t *testing.T) *world {
	t.Helper()
	spec := func() *core.Spec {
		s := specOf("web", "tcp")
		s.Routes[1].Driver = "haproxy"
		return s
	}
	w := newWorld()
	w.targets = append(w.targets, rollout.Target{Node: "n1", Driver: "haproxy", Name: "local", Healthy: true})
	w.specs[1], w.specs[2] = spec(), spec()
	w.specs[2].Rollout.Smoke = []core.SmokeCheck{{Route: "web"}, {Route: "tcp"}}
	must(t, w.apply(1, 3))
	until(t, w, core.RolloutSucceeded)
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutVerifying)
	for range 20 {
		for id := range maps.Clone(w.instances) {
			w.step(id)
		}
		for i := range w.targets {
			for name := range w.routes {
				w.applyRoute(&w.targets[i], name)
				w.reportRoute(&w.targets[i], name)
			}
		}
		w.plan(99)
	}
	if !strings.Contains(w.last.Waiting, "smoke checks of revision 2 at n1/local") {
		t.Fatalf("it waits for %q", w.last.Waiting)
	}
	return w
}

// reportSmoke writes the result of a target's smoke checks. Older versions write it without the driver.
func (w *world) reportSmoke(node, driver, failure string) {
	r := w.rollout()
	w.seq++
	w.checks[core.CheckID(r.ID(), node, driver, "local")] = core.Check{
		Format: core.Format, Rollout: r.ID(), Service: "web", Node: node, Driver: driver, Target: "local", Passed: 1,
		Total: 1, Failure: failure, At: w.now,
	}
	w.plan(99)
}

func TestSmokeChecksOfTwoDrivers(t *testing.T) {
	w := twoDrivers(t)
	w.reportSmoke("n1", "proxy", "")
	w.reportSmoke("n2", "proxy", "")
	if r := w.rollout(); r.Phase != core.RolloutVerifying {
		t.Fatalf("%s without a check of haproxy's target", r.Phase)
	}
	w.reportSmoke("n1", "haproxy", "")
	if r := w.rollout(); r.Phase < core.RolloutSwitching {
		t.Errorf("%s with all checks passed: %s", r.Phase, w.last.Waiting)
	}

	w = twoDrivers(t)
	w.reportSmoke("n1", "proxy", "")
	w.reportSmoke("n1", "haproxy", "connection refused")
	if r := w.rollout(); r.Phase != core.RolloutFailed || !strings.Contains(r.Failure.Message, "connection refused") {
		t.Errorf("%s: %+v", r.Phase, r.Failure)
	}
}

// A result without a driver counts until the target has reported another one.
func TestSmokeCheckWithoutDriver(t *testing.T) {
	w := twoDrivers(t)
	w.reportSmoke("n1", "", "")
	w.reportSmoke("n1", "haproxy", "connection refused")
	if r := w.rollout(); r.Phase != core.RolloutFailed {
		t.Errorf("%s: an older check hides a newer one", r.Phase)
	}
	w = twoDrivers(t)
	w.reportSmoke("n1", "", "")
	w.reportSmoke("n2", "", "")
	if r := w.rollout(); r.Phase < core.RolloutSwitching || r.Phase == core.RolloutFailed {
		t.Errorf("%s: checks of an older instard do not count: %s", r.Phase, w.last.Waiting)
	}
}
