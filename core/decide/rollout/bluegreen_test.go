package rollout_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

func TestBlueGreen(t *testing.T) {
	w := deployed(t, specOf("web"))
	wantPools(t, w, "1:100[01 02 03]")
	w.specs[2] = specOf("web")
	w.specs[2].Rollout.Smoke = []core.SmokeCheck{{Route: "web"}}
	must(t, w.apply(2, 3))

	until(t, w, core.RolloutVerifying)
	wantPools(t, w, "1:100[01 02 03]")
	for w.pools("web") == "1:100[01 02 03]" {
		w.runAgents()
		w.plan(99)
	}
	wantPools(t, w, "1:100[01 02 03] 2:0p[04 05 06]")

	until(t, w, core.RolloutSwitching)
	wantPools(t, w, "1:0[01 02 03] 2:100[04 05 06]")
	if w.service.Active != 2 || !w.rollout().SwitchedAt.Equal(w.now) || !w.rollout().ConfirmedAt.IsZero() {
		t.Errorf("active %d, rollout %+v", w.service.Active, w.rollout())
	}
	until(t, w, core.RolloutBaking)
	confirmed := w.rollout().ConfirmedAt
	until(t, w, core.RolloutRetiring)
	if w.now.Sub(confirmed) != 30*time.Second || w.service.Previous != 1 ||
		!w.service.KeepUntil.Equal(w.now.Add(time.Hour)) {
		t.Errorf("baked for %s, previous %d kept until %s", w.now.Sub(confirmed), w.service.Previous, w.service.KeepUntil)
	}
	wantPools(t, w, "1:0[01 02 03] 2:100[04 05 06]")
	wantEnd(t, w, 2, 3)
	wantPools(t, w, "2:100[04 05 06]")
	if r := w.rollout(); r.Phase != core.RolloutSucceeded || w.service.Previous != 0 || !w.service.KeepUntil.IsZero() {
		t.Errorf("%s, previous %d", r.Phase, w.service.Previous)
	}
	var phases []string
	for _, h := range w.rollout().History {
		phases = append(phases, h.Phase.String())
	}
	if want := []string{
		"provisioning", "verifying", "switching", "baking", "retiring", "succeeded",
	}; !slices.Equal(phases, want) {
		t.Errorf("history %q, want %q", phases, want)
	}
}

func TestServiceWithoutRoutesSwitchesAtOnce(t *testing.T) {
	w := deployed(t, specOf())
	w.specs[2] = specOf()
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutBaking)
	if r := w.rollout(); r.SwitchedAt != r.ConfirmedAt {
		t.Errorf("switched at %s, confirmed at %s", r.SwitchedAt, r.ConfirmedAt)
	}
	wantEnd(t, w, 2, 3)
}

func TestUnhealthyRevisionFailsAtTheDeadline(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2], w.bad[2] = specOf("web"), true
	must(t, w.apply(2, 5))
	until(t, w, core.RolloutVerifying)
	w.healthy(w.live(2)[0], false)
	w.plan(99)
	if want := "0 of 5 instances of revision 2 are healthy; web-0004 on n1: GET /healthz 503"; w.last.Waiting != want {
		t.Errorf("waiting %q, want %q", w.last.Waiting, want)
	}
	until(t, w, core.RolloutFailed)
	r := w.rollout()
	if want := "0 of 5 instances became healthy in 10m0s; web-0004 on n1: GET /healthz 503"; r.Failure == nil ||
		r.Failure.Message != want {
		t.Errorf("failure %+v, want %q", r.Failure, want)
	}
	wantEnd(t, w, 1, 3)
	wantPools(t, w, "1:100[01 02 03]")
}

func TestRolloutWithoutRoomFails(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = specOf("web")
	must(t, w.apply(2, 5))
	w.plan(0)
	w.service.Unplaced = &core.Unplaced{Instances: 5, Reason: "wanted 5, room for 0: n1/local: cpu"}
	w.now = w.now.Add(11 * time.Minute)
	w.plan(0)
	if r := w.rollout(); r.Failure == nil ||
		r.Failure.Message != "0 of 5 instances became healthy in 10m0s; wanted 5, room for 0: n1/local: cpu" {
		t.Errorf("the rollout is %s: %+v", r.Phase, r.Failure)
	}
}

func TestPermanentFailureEndsARolloutAtOnce(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = specOf("web")
	must(t, w.apply(2, 3))
	w.plan(99)
	id := w.live(2)[1]
	w.report(id, func(s *core.InstanceStatus) {
		s.Phase, s.Failure = core.InstanceFailed, &core.Failure{
			Message: "no such command", Logs: []string{"sh: web: not found"}, Permanent: true,
		}
	})
	w.plan(99)
	if r := w.rollout(); r.Phase != core.RolloutFailed || r.Failure.Message != id+" on n2: no such command" ||
		len(r.Failure.Logs) != 1 {
		t.Errorf("%s: %+v", r.Phase, r.Failure)
	}
	wantEnd(t, w, 1, 3)
}

func TestFirstDeploymentThatFailsLeavesNothing(t *testing.T) {
	w := newWorld()
	w.specs[1], w.bad[1] = specOf("web"), true
	must(t, w.apply(1, 3))
	if !w.settle(time.Hour) || w.rollout().Phase != core.RolloutFailed || len(w.instances) != 0 ||
		w.service.Revision != 0 {
		t.Fatalf("%s with %d instances, revision %d", w.rollout().Phase, len(w.instances), w.service.Revision)
	}
	w.bad[1] = false
	must(t, w.apply(1, 3))
	wantEnd(t, w, 1, 3)
}

func TestFailureInTheBakeRollsBack(t *testing.T) {
	for name, spoil := range map[string]func(w *world){
		"failed":    func(w *world) { w.ends(w.live(2)[1], core.InstanceFailed) },
		"lost":      func(w *world) { w.ends(w.live(2)[1], core.InstanceLost) },
		"unhealthy": func(w *world) { w.healthy(w.live(2)[1], false) },
		"errors": func(w *world) {
			s := w.reported["web@n2/local"]
			s.ErrorRate = map[int]float64{2: 0.5}
			w.reported["web@n2/local"] = s
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := deployed(t, specOf("web"))
			w.specs[2] = specOf("web")
			w.specs[2].Rollout.MaxErrorRate = 0.1
			must(t, w.apply(2, 4))
			until(t, w, core.RolloutBaking)
			spoil(w)
			w.plan(99)
			if w.rollout().Phase != core.RolloutRollingBack {
				t.Fatalf("%s: %s", w.rollout().Phase, w.last.Waiting)
			}
			wantPools(t, w, "1:100[01 02 03]")
			until(t, w, core.RolloutRolledBack)
			if w.rollout().Failure == nil {
				t.Error("no reason is given")
			}
			wantEnd(t, w, 1, 3)
			wantPools(t, w, "1:100[01 02 03]")
		})
	}
}

func TestNoRollbackIntoAnOutage(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = specOf("web")
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutBaking)
	for _, id := range w.live(1)[:2] {
		w.ends(id, core.InstanceFailed)
	}
	w.healthy(w.live(2)[0], false)
	w.plan(99)
	wantPools(t, w, "1:0[03] 2:100[05 06]")
	if want := "rolls back to revision 1 when 2 of its instances are healthy, 1 are"; !strings.HasPrefix(w.last.Waiting,
		want) {
		t.Errorf("waiting %q", w.last.Waiting)
	}
	until(t, w, core.RolloutRollingBack)
	if n := len(w.routes["web"].Pools[0].Endpoints); n < 2 {
		t.Errorf("went back to %d instances", n)
	}
	wantEnd(t, w, 1, 3)
}

// A rollout does not roll back to a revision that had no instances.
func TestNoRollbackToZeroInstances(t *testing.T) {
	w := deployed(t, specOf("web"))
	c, err := rollout.Scale(w.view(), 0)
	must(t, err)
	w.change(c)
	wantEnd(t, w, 1, 0)
	w.specs[2] = specOf("web")
	must(t, w.apply(2, 2))
	until(t, w, core.RolloutBaking)
	w.ends(w.live(2)[0], core.InstanceFailed)
	until(t, w, core.RolloutFailed)
	if w.endpoints() != 1 {
		t.Errorf("the route sends to %s, want the instance that serves", w.pools("web"))
	}
	wantEnd(t, w, 2, 2)
}

// A first revision that fails in its bake goes on serving. If it is applied again, another bake begins.
func TestFirstRevisionFailsInItsBake(t *testing.T) {
	for name, spoil := range map[string]func(*world){
		"crash": func(w *world) { w.ends(w.live(1)[0], core.InstanceFailed) },
		"sick":  func(w *world) { w.healthy(w.live(1)[0], false) },
		"errors": func(w *world) {
			for id, s := range w.reported {
				s.ErrorRate = map[int]float64{1: 1}
				w.reported[id] = s
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			w.specs[1] = specOf("web")
			w.specs[1].Rollout.MaxErrorRate = 0.1
			must(t, w.apply(1, 2))
			until(t, w, core.RolloutBaking)
			spoil(w)
			w.plan(99)
			if r := w.rollout(); r.Phase != core.RolloutFailed || r.Failure == nil || w.service.Active != 1 ||
				r.Reached(0) || r.Reached(1) {
				t.Fatalf("%s: %+v; revision %d serves", r.Phase, r.Failure, w.service.Active)
			}
			for id, s := range w.reported {
				s.ErrorRate = nil
				w.reported[id] = s
			}
			wantEnd(t, w, 1, 2)
			if v := w.view(); !rollout.HasFailedBake(&v) {
				t.Fatal("it counts as baked")
			}
			c, err := rollout.RepeatBake(w.view(), 3, "apply", w.now)
			must(t, err)
			w.change(c)
			until(t, w, core.RolloutSucceeded)
			if v := w.view(); rollout.HasFailedBake(&v) || w.rollout().Number != 2 {
				t.Errorf("rollout %d has not baked it", w.rollout().Number)
			}
			wantEnd(t, w, 1, 3)
		})
	}
}

// The warm revision outlives a failed rollout until its time has passed, and a rollback to it takes one transaction.
func TestFailedDeployKeepsTheWarmRevision(t *testing.T) {
	for _, phase := range []core.RolloutPhase{core.RolloutBaking, core.RolloutRetiring} {
		t.Run(phase.String(), func(t *testing.T) {
			w := deployed(t, specOf("web"))
			w.specs[2], w.specs[3], w.bad[3] = specOf("web"), specOf("web"), true
			must(t, w.apply(2, 3))
			until(t, w, phase)
			begun := w.now
			must(t, w.apply(3, 3))
			until(t, w, core.RolloutFailed)
			wantPools(t, w, "1:0[01 02 03] 2:100[04 05 06]")
			if keep := w.service.KeepUntil; w.service.Previous != 1 || !keep.Equal(begun.Add(time.Hour)) {
				t.Fatalf("%d is kept until %s", w.service.Previous, keep)
			}
			made := w.created
			must(t, w.rollback(1))
			w.plan(99)
			if w.service.Active != 1 || w.created != made {
				t.Errorf("revision %d serves, %d instances were made", w.service.Active, w.created-made)
			}
			wantEnd(t, w, 1, 3)
		})
	}
}

func TestWarmRevisionExpiresAfterAFailedDeploy(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2], w.specs[3], w.bad[3] = specOf("web"), specOf("web"), true
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutRetiring)
	keep := w.service.KeepUntil
	must(t, w.apply(3, 3))
	until(t, w, core.RolloutFailed)
	for w.service.Previous != 0 {
		if d := w.plan(99); !w.runAgents() && d.Empty() {
			w.now = d.Wake
		}
	}
	if !w.now.Equal(keep) {
		t.Errorf("the warm revision ended at %s, want %s", w.now, keep)
	}
	wantEnd(t, w, 2, 3)
}

// The warm revision ends early on a drained node, for a rolling rollout, for a new revision that needs its port, and if
// there is no room for both.
func TestWarmRevisionEndsEarly(t *testing.T) {
	ready := func(t *testing.T) *world {
		w := deployed(t, specOf("web"))
		w.specs[2], w.specs[3] = specOf("web"), specOf("web")
		must(t, w.apply(2, 3))
		until(t, w, core.RolloutRetiring)
		return w
	}
	t.Run("drain", func(t *testing.T) {
		w := ready(t)
		w.bad[3] = true
		must(t, w.apply(3, 3))
		until(t, w, core.RolloutVerifying)
		w.drain("n1", "node n1 is drained")
		w.plan(99)
		for _, id := range w.live(1) {
			if w.instances[id].Node == "n1" {
				t.Errorf("the warm %s stays on a drained node", id)
			}
		}
	})
	t.Run("rolling", func(t *testing.T) {
		w := ready(t)
		w.specs[3].Rollout = core.RolloutSpec{Strategy: core.StrategyRolling, MaxSurge: "1"}
		must(t, w.apply(3, 3))
		w.plan(99)
		if len(w.live(1)) != 0 || w.service.Previous != 0 {
			t.Errorf("%v are still there", w.live(1))
		}
		wantEnd(t, w, 3, 3)
	})
	t.Run("port", func(t *testing.T) {
		w := ready(t)
		w.specs[3].Ports[0].Number = 8080
		for _, id := range w.live(1) {
			w.report(id, func(s *core.InstanceStatus) { s.Addresses = map[string]string{"http": "127.0.0.1:8080"} })
		}
		must(t, w.apply(3, 3))
		w.plan(99)
		if w.service.Previous != 1 {
			t.Fatal("the warm revision ends before another one needs its port")
		}
		for _, id := range w.live(3) {
			w.ends(id, core.InstanceFailed)
		}
		w.plan(99)
		if len(w.live(1)) != 0 {
			t.Errorf("%v still have the port", w.live(1))
		}
		wantEnd(t, w, 3, 3)
	})
	t.Run("room", func(t *testing.T) {
		w := ready(t)
		must(t, w.apply(3, 3))
		service, r := *w.service, w.rollout()
		if !rollout.EndWarm(&service, &r) || service.Previous != 0 {
			t.Fatalf("%+v", service)
		}
		if rollout.EndWarm(&service, &r) {
			t.Error("a second call ends another revision")
		}
		w.service = &service
		w.plan(99)
		if len(w.live(1)) != 0 || len(w.live(2)) != 3 {
			t.Errorf("warm %v, serving %v", w.live(1), w.live(2))
		}
		wantEnd(t, w, 3, 3)
	})
}

// A revision without routes does not stay warm: it would go on working.
func TestWorkerEndsAtTheSwitch(t *testing.T) {
	w := deployed(t, specOf())
	w.specs[2] = specOf()
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutVerifying)
	if len(w.live(1)) != 3 {
		t.Fatalf("%v work before the next ones are verified", w.live(1))
	}
	until(t, w, core.RolloutBaking)
	w.plan(99)
	if len(w.live(1)) != 0 {
		t.Errorf("%v go on working", w.live(1))
	}
	until(t, w, core.RolloutSucceeded)
	if w.service.Previous != 0 {
		t.Errorf("revision %d is kept", w.service.Previous)
	}
	wantEnd(t, w, 2, 3)
}

func TestWorkerReturnsAfterARollback(t *testing.T) {
	for name, spoil := range map[string]func(*testing.T, *world){
		"one crashes": func(_ *testing.T, w *world) { w.ends(w.live(2)[0], core.InstanceFailed) },
		"all crash": func(_ *testing.T, w *world) {
			for _, id := range w.live(2) {
				w.ends(id, core.InstanceFailed)
			}
		},
		"rollback": func(t *testing.T, w *world) { must(t, w.rollback(0)) },
	} {
		t.Run(name, func(t *testing.T) {
			w := deployed(t, specOf())
			w.specs[2] = specOf()
			must(t, w.apply(2, 3))
			until(t, w, core.RolloutBaking)
			w.plan(99)
			spoil(t, w)
			until(t, w, core.RolloutRolledBack)
			wantEnd(t, w, 1, 3)
		})
	}
}

func TestBlockedRevisionGetsNoInstanceInTheBake(t *testing.T) {
	for name, change := range map[string]func(*world){
		"more are wanted": func(w *world) { must(t, w.scale(5)) },
		"one has failed":  func(w *world) { w.ends(w.live(1)[0], core.InstanceFailed); w.plan(99) },
	} {
		for _, blocked := range []bool{false, true} {
			w := deployed(t, specOf("web"))
			w.specs[2] = specOf("web")
			w.specs[2].Rollout.Bake = core.Duration(time.Hour)
			must(t, w.apply(2, 3))
			until(t, w, core.RolloutBaking)
			change(w)
			v := w.view()
			v.FromBlocked = blocked
			created := rollout.Plan(v, w.now.Add(2*time.Second)).Create
			if slices.ContainsFunc(created, func(c rollout.Create) bool { return c.Revision == 1 }) == blocked {
				t.Errorf("%s, blocked %t: created are %+v", name, blocked, created)
			}
		}
	}
}

func TestNoRevisionStaysWarmAtCountZero(t *testing.T) {
	for name, stop := range map[string]func() *world{
		"scaled while the old revision retires": func() *world {
			w := releaseUntil(t, specOf("web"), core.RolloutRetiring)
			must(t, w.scale(0))
			return w
		},
		"released with the count": func() *world {
			w := deployed(t, specOf("web"))
			w.specs[2] = specOf("web")
			must(t, w.apply(2, 0))
			return w
		},
		"scaled while the last good revision is warm": func() *world {
			w := overtaken(t, core.Answers{Requests: 2, Errors: 2})
			until(t, w, core.RolloutSucceeded)
			must(t, w.scale(0))
			return w
		},
	} {
		w := stop()
		w.settle(5 * time.Minute) // of an hour for which it would stay warm
		if len(w.instances) > 0 {
			t.Errorf("%s: %d instances are left", name, len(w.instances))
		}
	}
}
