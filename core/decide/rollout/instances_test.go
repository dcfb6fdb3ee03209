package rollout_test

import (
	"slices"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func TestUnhealthyStaysUntilItsReplacementServes(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.healthy("web-0001", false)
	w.plan(99)
	wantPools(t, w, "1:100[02 03]")
	w.plan(99)
	if got := len(w.live(1)); got != 4 {
		t.Fatalf("%d instances", got)
	}
	w.healthy("web-0001", true)
	w.plan(99)
	wantPools(t, w, "1:100[01 02 03]")
	w.plan(99)
	if got := w.live(1); len(got) != 3 || got[0] != "web-0001" {
		t.Errorf("after the recovery of web-0001, %v are left", got)
	}
	wantEnd(t, w, 1, 3)
}

func TestAllUnhealthyStayInThePool(t *testing.T) {
	w := deployed(t, specOf("web"))
	for i, want := range []string{"1:100[02 03]", "1:100[03]", "1:100[01 02 03]"} {
		w.healthy([]string{"web-0001", "web-0002", "web-0003"}[i], false)
		w.plan(99)
		wantPools(t, w, want)
	}
	for _, id := range []string{"web-0001", "web-0002", "web-0003"} {
		w.healthy(id, true)
	}
	wantEnd(t, w, 1, 3)
	wantPools(t, w, "1:100[01 02 03]")
	if w.created > 5 {
		t.Errorf("%d instances were created while none could become healthy", w.created-3)
	}
}

func TestLateInstanceIsReplaced(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.bad[1] = true
	w.ends("web-0003", core.InstanceFailed)
	begin := w.now
	for w.now.Sub(begin) < 2*time.Hour && w.created < 8 {
		d := w.plan(99)
		if !w.runAgents() && d.Empty() {
			w.now = d.Wake
		}
	}
	if took := w.now.Sub(begin); took < 35*time.Minute {
		t.Errorf("%d instances in %s", w.created-3, took)
	}
	wantPools(t, w, "1:100[01 02]")
	w.bad[1] = false
	wantEnd(t, w, 1, 3)
}

func TestHealthyInstanceWithoutAnAddressDoesNotServe(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = specOf("web")
	must(t, w.apply(2, 1))
	w.plan(99)
	id := w.live(2)[0]
	w.report(id, func(s *core.InstanceStatus) { s.Phase, s.Healthy = core.InstanceRunning, true })
	w.plan(99)
	if r := w.rollout(); r.Phase != core.RolloutVerifying {
		t.Errorf("%s", r.Phase)
	}
	wantPools(t, w, "1:100[01 02 03]")
}

func TestScaleDownStartsWithUnhealthyInstances(t *testing.T) {
	w := deployed(t, specOf("web"))
	must(t, w.scale(6))
	w.plan(99)
	w.runs("web-0005")
	must(t, w.scale(4))
	w.plan(99)
	if got := w.live(1); !slices.Equal(got, []string{"web-0001", "web-0002", "web-0003", "web-0004"}) {
		t.Errorf("%v stay", got)
	}
	if inst := w.instances["web-0005"]; inst.Desired != core.DesiredDestroy {
		t.Errorf("%s, which never served, has the desired state %s", inst.ID, inst.Desired)
	}
}
