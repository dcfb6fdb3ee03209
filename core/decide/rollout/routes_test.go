package rollout_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

func TestRoutesFollowTheRevision(t *testing.T) {
	w := deployed(t, specOf("web", "web-old"))
	w.specs[2] = specOf("web", "web-new")
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutSwitching)
	if got := w.pools("web-old") + " " + w.pools("web-new"); got != "removed 2:100[04 05 06]" {
		t.Errorf("routes: %s", got)
	}
	until(t, w, core.RolloutBaking)
	before := w.routes["web-old"].Generation
	w.ends("web-0005", core.InstanceFailed)
	w.plan(99)
	if got := w.pools("web-old") + " " + w.pools("web-new"); got != "1:100[01 02 03] removed" {
		t.Errorf("after the rollback: %s", got)
	}
	if w.routes["web-old"].Generation <= before {
		t.Error("an older generation would overwrite a newer one")
	}
	wantEnd(t, w, 1, 3)
	if _, ok := w.routes["web-new"]; ok || len(w.routes) != 2 {
		t.Errorf("routes left: %v", w.routes)
	}
}

func TestNoHealthyTargetIsReported(t *testing.T) {
	w := newWorld()
	w.specs[1] = specOf("web")
	for i := range w.targets {
		w.targets[i].Healthy, w.targets[i].Reason = false, "driver exited"
	}
	must(t, w.apply(1, 1))
	for range 10 {
		w.plan(99)
		w.runAgents()
	}
	if want := "preview of revision 1: route web has no healthy traffic target of driver proxy (n2/local: " +
		"driver exited)"; w.last.Waiting != want {
		t.Errorf("waiting %q", w.last.Waiting)
	}
	until(t, w, core.RolloutFailed)
	if f := w.rollout().Failure; !strings.HasPrefix(f.Message,
		"not verified in 10m0s: route web has no healthy traffic target") {
		t.Errorf("%+v", f)
	}
}

func TestRemovedRouteStaysUntilEveryTargetConfirms(t *testing.T) {
	w := deployed(t, specOf("web", "web-old"))
	w.specs[2] = specOf("web")
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutVerifying)
	w.targets[1].Healthy = false // and has both routes in effect
	if !w.settle(2*time.Hour) || w.rollout().Phase != core.RolloutSucceeded {
		t.Fatalf("%s: %s", w.rollout().Phase, w.last.Waiting)
	}
	if got := w.pools("web-old"); got != "removed" {
		t.Errorf("the route is %s, and n2 may still send to it", got)
	}
	w.targets[1].Healthy = true
	wantEnd(t, w, 2, 3)
	if _, ok := w.routes["web-old"]; ok {
		t.Error("every target has confirmed, and the route is still there")
	}
}

// The first instance was placed on a node that has become unreachable. The planner creates another one only if requests
// wait: else the node may return soon.
func TestHeldRequestsGetAnotherInstance(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for _, waits := range []bool{false, true} {
		spec := specOf("web")
		hold := core.DefaultHold
		status := core.RouteStatus{Route: "web", Node: "n2", Driver: "proxy", Target: "local", Generation: 5}
		if waits {
			status.Waiting = now.Add(-time.Second)
		}
		v := rollout.View{
			Seq: 9, Service: core.Service{Name: "web", Count: 1, Active: 1, Revision: 1, Revisions: 1},
			Specs:   map[int]*core.Spec{1: spec},
			Scaling: &core.Scaling{Service: "web", Spec: core.ScaleSpec{Max: 3, Mode: core.ScaleActs}},
			Instances: []rollout.Instance{
				{
					Instance: core.Instance{
						ID: "web-1", Service: "web", Revision: 1, Node: "n1", Desired: core.DesiredRun, Created: now,
					},
				},
			},
			Routes: []rollout.Route{{
				Route: core.Route{
					Format: core.Format, Name: "web", Service: "web", Generation: 5, Spec: spec.Routes[0],
					Pools: []core.Pool{{Revision: 1, Weight: 100}}, Hold: &hold,
				},
				Statuses: []core.RouteStatus{status},
			}},
			Targets: []rollout.Target{{Node: "n2", Driver: "proxy", Name: "local", Healthy: true}},
			Nodes: map[string]rollout.Node{
				"n1": {State: rollout.NodeUnreachable, StateText: "unreachable since noon"}, "n2": {},
			},
		}
		d := rollout.Plan(v, now)
		if made := len(d.Create) == 1 && d.Create[0].Count == 1; made != waits || len(d.Routes) > 0 {
			t.Errorf("requests wait: %t; the decision is %+v", waits, d)
		}
	}
}
