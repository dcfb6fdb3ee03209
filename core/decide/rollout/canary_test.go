package rollout_test

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// canaryOf returns a spec whose rollouts give the new revision 5 % of the requests for ten minutes, and then 50 % until
// an operator decides.
func canaryOf(routes ...string) *core.Spec {
	s := specOf(routes...)
	s.Rollout.Strategy = core.StrategyCanary
	s.Rollout.Canary = []core.CanaryStep{{Weight: 5, Pause: core.Duration(10 * time.Minute)}, {Weight: 50, Manual: true}}
	return s
}

// startCanary returns a world in which revision 2 gets its first requests.
func startCanary(t *testing.T) *world {
	t.Helper()
	w := deployed(t, specOf("web"))
	w.specs[2] = canaryOf("web")
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutCanary)
	return w
}

func TestCanary(t *testing.T) {
	w := startCanary(t)
	wantPools(t, w, "1:95[01 02 03] 2:5p[04 05 06]")
	if w.service.Active != 1 {
		t.Errorf("revision %d is active", w.service.Active)
	}
	if !w.settle(time.Second) {
		t.Fatal(w.last.Waiting)
	}
	began := w.rollout().Canary.Since
	if want := "revision 2 gets 5 % of the requests until 0"; w.last.Waiting[:len(want)] != want ||
		!w.last.Wake.Equal(began.Add(10*time.Minute)) {
		t.Errorf("waits for %q until %s", w.last.Waiting, w.last.Wake)
	}
	w.now = w.last.Wake
	w.plan(99)
	wantPools(t, w, "1:50[01 02 03] 2:50p[04 05 06]")

	if !w.settle(100*time.Hour) || w.rollout().Phase != core.RolloutCanary {
		t.Fatalf("a step that waits for an operator ended: %s", w.rollout().Phase)
	}
	promote(t, w, false)
	until(t, w, core.RolloutSwitching)
	wantPools(t, w, "1:0[01 02 03] 2:100[04 05 06]")
	wantEnd(t, w, 2, 3)
}

func promote(t *testing.T, w *world, full bool) {
	t.Helper()
	c, err := rollout.Promote(w.view(), full, "ann")
	must(t, err)
	w.change(c)
}

func TestPromoteFullySkipsTheOtherSteps(t *testing.T) {
	w := startCanary(t)
	promote(t, w, true)
	for w.rollout().Phase == core.RolloutCanary {
		wantPools(t, w, "1:95[01 02 03] 2:5p[04 05 06]")
		w.runAgents()
		w.plan(99)
	}
	wantPools(t, w, "1:0[01 02 03] 2:100[04 05 06]")
}

func TestPauseAndResume(t *testing.T) {
	w := startCanary(t)
	c, err := rollout.Pause(w.view(), "ann")
	must(t, err)
	w.change(c)
	if !w.settle(100 * time.Hour) {
		t.Fatal(w.last.Waiting)
	}
	wantPools(t, w, "1:95[01 02 03] 2:5p[04 05 06]")
	c, err = rollout.Resume(w.view(), "ann")
	must(t, err)
	w.change(c)
	if !w.settle(time.Minute) {
		t.Fatal(w.last.Waiting)
	}
	w.now = w.now.Add(10 * time.Minute)
	if !w.settle(time.Minute) {
		t.Fatal(w.last.Waiting)
	}
	wantPools(t, w, "1:50[01 02 03] 2:50p[04 05 06]")
	c, err = rollout.Resume(w.view(), "ann")
	if err != nil || c.Ended == nil || c.Ended.Canary.Promoted == "" {
		t.Errorf("resume of a step that waits for an operator: %+v, %v", c, err)
	}
}

func TestCanaryThatFailsLosesItsRequests(t *testing.T) {
	for name, fail := range map[string]func(w *world){
		"instance ended":     func(w *world) { w.ends(w.live(2)[1], core.InstanceFailed) },
		"instance unhealthy": func(w *world) { w.healthy(w.live(2)[1], false) },
		"too many errors": func(w *world) {
			w.specs[2].Rollout.MaxErrorRate = 0.01
			for w.runAgents() {
			}
			for id, s := range w.reported {
				s.ErrorRate = map[int]float64{2: 0.02}
				w.reported[id] = s
			}
		},
		"abort": func(w *world) {
			c, err := rollout.Abort(w.view(), "abort asked for by ann")
			if err != nil {
				panic(err)
			}
			w.change(c)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := startCanary(t)
			fail(w)
			w.plan(99)
			wantPools(t, w, "1:100[01 02 03]")
			if r := w.rollout(); r.Phase != core.RolloutFailed || r.Failure == nil || w.service.Revision != 1 {
				t.Errorf("rollout %s (%+v), revision %d", r.Phase, r.Failure, w.service.Revision)
			}
			wantEnd(t, w, 1, 3)
		})
	}
}

func TestCanaryKeepsServingWhileTheOldRevisionCannot(t *testing.T) {
	w := startCanary(t)
	w.ends("web-0001", core.InstanceFailed)
	w.ends("web-0002", core.InstanceFailed)
	w.ends("web-0004", core.InstanceFailed)
	w.plan(99)
	if w.rollout().Phase != core.RolloutCanary {
		t.Fatalf("one old instance must take the requests of three: %s", w.pools("web"))
	}
	until(t, w, core.RolloutFailed)
	wantEnd(t, w, 1, 3)
}

func TestAnotherRolloutEndsACanary(t *testing.T) {
	w := startCanary(t)
	w.specs[3] = specOf("web")
	must(t, w.apply(3, 3))
	w.plan(99)
	wantPools(t, w, "1:100[01 02 03]")
	wantEnd(t, w, 3, 3)
}

func TestNothingToShare(t *testing.T) {
	t.Run("no instances", func(t *testing.T) {
		w := deployed(t, specOf("web"))
		w.specs[2] = canaryOf("web")
		must(t, w.apply(2, 0))
		wantEnd(t, w, 2, 0)
	})
	t.Run("first revision", func(t *testing.T) { deployed(t, canaryOf("web")) })
	t.Run("rollback", func(t *testing.T) {
		w := startCanary(t)
		promote(t, w, true)
		wantEnd(t, w, 2, 3)
		must(t, w.rollback(1))
		wantEnd(t, w, 1, 3)
	})
	t.Run("no canary in progress", func(t *testing.T) {
		w := deployed(t, specOf("web"))
		_, err := rollout.Pause(w.view(), "ann")
		wantConflict(t, err, "no rollout in progress")
	})
}

func TestStickyUntilTheSwitch(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = canaryOf("web")
	w.specs[2].Rollout.Sticky = core.Duration(time.Hour)
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutCanary)
	if s := w.routes["web"].Sticky; s == nil || s.Revision != 2 || s.MaxAge != core.Duration(time.Hour) {
		t.Errorf("the route is not sticky during the canary: %+v", s)
	}
	promote(t, w, true)
	wantEnd(t, w, 2, 3)
	if s := w.routes["web"].Sticky; s != nil {
		t.Errorf("the route is sticky after the switch: %+v", s)
	}
}

// A service that has scaled to zero does not skip its steps: the old revision gets an instance, too.
func TestCanaryOfIdleService(t *testing.T) {
	w := deployed(t, specOf("web"))
	c, err := rollout.Scale(w.view(), 0)
	must(t, err)
	w.change(c)
	w.settle(time.Hour)
	w.specs[2] = canaryOf("web")
	v := w.view()
	v.Scaling = &core.Scaling{Service: "web", Spec: core.ScaleSpec{Max: 3, Mode: core.ScaleActs}}
	c, err = rollout.Begin(v, rollout.Start{To: 2, Count: 1, Kind: core.RolloutDeploy}, w.now)
	must(t, err)
	w.change(c)
	w.settle(100 * time.Hour)
	if r := w.rollout(); r.Phase != core.RolloutCanary || !r.Current().Manual {
		t.Fatalf("the rollout does not wait for an operator: %s", w.rollout().Phase)
	}
	wantPools(t, w, "1:50[04] 2:50p[05]")
}
