package rollout_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// rollingWorld returns a world in which revision 1 serves with count instances. Revisions 1 to 3 have the strategy
// rolling.
func rollingWorld(t *testing.T, count int, surge, unavailable core.Bound) *world {
	t.Helper()
	w := newWorld()
	for n := 1; n <= 3; n++ {
		w.specs[n] = rollingSpec(surge, unavailable, "web")
	}
	must(t, w.apply(1, count))
	if !w.settle(2*time.Hour) || w.rollout().Rolling != nil || w.rollout().Phase != core.RolloutSucceeded {
		t.Fatalf("revision 1 does not come up as in blue-green: %+v", w.rollout())
	}
	return w
}

// actOnce lets the planner and then everything else act once. It fails the test if fewer than least healthy instances
// serve.
func actOnce(t *testing.T, w *world, least int) bool {
	t.Helper()
	d := w.plan(1 << 30)
	serving := 0
	for _, p := range w.routes["web"].Pools {
		for _, e := range p.Endpoints {
			if p.Weight > 0 && w.statuses[e.Instance].Healthy {
				serving++
			}
		}
	}
	if serving < least {
		t.Fatalf("I2: %d instances serve, %d at least: %s (%s, %s)",
			serving, least, w.pools("web"), w.rollout().Phase, w.last.Waiting)
	}
	return w.runAgents() || !d.Empty()
}

// finish calls actOnce until the rollout has ended, and moves the clock when there is nothing to do.
func finish(t *testing.T, w *world, least int) core.Rollout {
	t.Helper()
	for range 2000 {
		if w.rollout().Phase.Over() {
			return w.rollout()
		}
		if !actOnce(t, w, least) {
			if w.last.Wake.IsZero() {
				break
			}
			w.now = w.last.Wake
		}
	}
	t.Fatalf("rollout is %s: %s", w.rollout().Phase, w.last.Waiting)
	return core.Rollout{}
}

func phases(r core.Rollout) string {
	var out []string
	for _, h := range r.History {
		out = append(out, h.Phase.String())
	}
	return strings.Join(out, " ")
}

func TestRolling(t *testing.T) {
	w := rollingWorld(t, 3, "1", "0")
	w.specs[2].Rollout.Smoke = []core.SmokeCheck{{Route: "web"}}
	must(t, w.apply(2, 3))
	var seen []string
	var gone int
	for range 300 {
		actOnce(t, w, 3)
		if now := w.pools("web"); len(seen) == 0 || seen[len(seen)-1] != now {
			seen = append(seen, now)
		}
		if len(w.live(1)) < 3-gone {
			gone++
			if w.last.Verb != "rollout.switch" && w.last.Verb != "rollout.step" {
				t.Errorf("%d are replaced by %q (%s)", gone, w.last.Verb, w.last.Reason)
			}
		}
		if w.rollout().Phase == core.RolloutBaking {
			break
		}
	}
	if want := []string{
		"1:100[01 02 03]", "1:100[01 02 03] 2:0p[04]", "1:2[01 02] 2:1[04]", "1:1[01] 2:2[04 05]", "2:100[04 05 06]",
	}; !slices.Equal(seen, want) {
		t.Errorf("pools %q\n want %q", seen, want)
	}
	confirmed := w.rollout().ConfirmedAt
	if r := finish(t, w, 3); phases(r) != "provisioning verifying switching baking succeeded" || r.Rolling.Made != 3 ||
		r.Rolling.Joined != 3 || r.EndedAt.Sub(confirmed) != 30*time.Second {
		t.Errorf("%s, %+v, baked for %s", phases(r), r.Rolling, r.EndedAt.Sub(confirmed))
	}
	wantEnd(t, w, 2, 3)
	if w.service.Previous != 0 || w.created != 6 {
		t.Errorf("previous %d, %d made", w.service.Previous, w.created)
	}
}

func TestRollingWithoutSurgeDrainsFirst(t *testing.T) {
	w := rollingWorld(t, 4, "0", "2")
	must(t, w.apply(2, 4))
	w.plan(99)
	if len(w.live(1)) != 2 || len(w.live(2)) != 0 {
		t.Fatalf("%d old and %d new", len(w.live(1)), len(w.live(2)))
	}
	if r := finish(t, w, 2); r.Phase != core.RolloutSucceeded {
		t.Errorf("%s", r.Phase)
	}
	wantEnd(t, w, 2, 4)
}

func TestRollingWaitsForEveryTarget(t *testing.T) {
	w := rollingWorld(t, 6, "2", "0")
	must(t, w.apply(2, 6))
	until(t, w, core.RolloutSwitching)
	for len(w.live(2)) < 4 {
		actOnce(t, w, 6)
	}
	fresh := w.live(2)[2:]
	for _, id := range fresh {
		w.runs(id)
	}
	w.healthy(fresh[0], true)
	w.plan(99)
	if len(w.live(1)) != 3 {
		t.Fatalf("%d old ones are left: %s", len(w.live(1)), w.pools("web"))
	}
	w.applyRoute(&w.targets[0], "web")
	w.reportRoute(&w.targets[0], "web")
	w.healthy(fresh[1], true)
	w.plan(99)
	if len(w.live(1)) != 3 {
		t.Fatalf("%d old ones are left, and n2 has not confirmed that the one before is out", len(w.live(1)))
	}
	wantPools(t, w, "1:3[01 02 03] 2:4[07 08 09 10]")
	w.applyRoute(&w.targets[1], "web")
	w.reportRoute(&w.targets[1], "web")
	w.plan(99)
	if len(w.live(1)) != 2 {
		t.Errorf("%d old ones are left, and all have confirmed", len(w.live(1)))
	}
	finish(t, w, 6)
	wantEnd(t, w, 2, 6)
}

func TestCrashingRevisionStopsAfterItsFirstBatch(t *testing.T) {
	w := rollingWorld(t, 6, "2", "0")
	w.bad[2] = true
	must(t, w.apply(2, 6))
	for w.rollout().Phase < core.RolloutRetiring {
		if n := len(w.live(2)); n > 2 {
			t.Fatalf("%d instances of a revision that has not been verified", n)
		}
		for _, id := range w.live(2) {
			if w.statuses[id].Phase == core.InstanceRunning {
				w.ends(id, core.InstanceFailed)
			}
		}
		if !actOnce(t, w, 6) {
			w.now = w.last.Wake
		}
	}
	r := w.rollout()
	if want := "instances ended 8 times in a row in the same way: "; r.Phase != core.RolloutFailed ||
		!strings.HasPrefix(r.Failure.Message, want) || !strings.Contains(r.Failure.Message, "exited with status 1") {
		t.Errorf("%s: %+v", r.Phase, r.Failure)
	}
	wantEnd(t, w, 1, 6)
}

func TestLateBatchRollsBack(t *testing.T) {
	w := rollingWorld(t, 4, "1", "0")
	must(t, w.apply(2, 4))
	for len(w.live(2)) < 3 {
		actOnce(t, w, 4)
	}
	w.bad[2] = true
	begun := w.now
	r := finish(t, w, 4)
	want := "2 of 4 instances became healthy, and no further one in 10m0s"
	if r.Phase != core.RolloutRolledBack || !strings.HasPrefix(r.Failure.Message, want) ||
		w.now.Sub(begun) != 10*time.Minute {
		t.Errorf("%s after %s: %+v", r.Phase, w.now.Sub(begun), r.Failure)
	}
	wantEnd(t, w, 1, 4)
}

// Four slow batches take longer than the progress deadline, and none of them is late.
func TestEachBatchHasItsOwnDeadline(t *testing.T) {
	w := rollingWorld(t, 4, "1", "0")
	w.inFlight["n1"]["web-0001"] = 1 // drains until its deadline
	must(t, w.apply(2, 4))
	for range 1000 {
		if w.rollout().Phase >= core.RolloutBaking {
			break
		}
		w.plan(99)
		for _, id := range w.live(2) {
			if w.statuses[id].Phase == core.InstanceRunning && !w.statuses[id].Healthy {
				w.now = w.now.Add(9 * time.Minute)
				w.plan(99)
			}
		}
		if !w.runAgents() && w.last.Empty() {
			w.now = w.last.Wake
		}
	}
	if r := w.rollout(); r.Phase != core.RolloutBaking || w.now.Sub(r.Started) < 36*time.Minute {
		t.Errorf("%s after %s: %+v", r.Phase, w.now.Sub(r.Started), r.Failure)
	}
	finish(t, w, 4)
	wantEnd(t, w, 2, 4)
}

// Draining the old instances takes longer than the progress deadline, and the rollout is not late.
func TestDrainingDoesNotUseUpTheDeadline(t *testing.T) {
	w := rollingWorld(t, 2, "0", "1")
	w.specs[2].Rollout.ProgressDeadline = core.Duration(10 * time.Second)
	for _, id := range w.live(1) {
		w.inFlight["n1"][id] = 1
	}
	must(t, w.apply(2, 2))
	if r := finish(t, w, 1); r.Phase != core.RolloutSucceeded || r.ConfirmedAt.Sub(r.Started) < 30*time.Second {
		t.Errorf("%s after %s: %+v", r.Phase, r.ConfirmedAt.Sub(r.Started), r.Failure)
	}
	wantEnd(t, w, 2, 2)
}

func TestRollingReplacesFailedInstances(t *testing.T) {
	w := rollingWorld(t, 6, "2", "1")
	must(t, w.apply(2, 6))
	until(t, w, core.RolloutSwitching)
	actOnce(t, w, 5)
	w.ends(w.live(2)[0], core.InstanceFailed)
	w.ends(w.live(1)[0], core.InstanceLost)
	before := len(w.live(1))
	for range 100 {
		w.plan(99)
		w.runAgents()
		if n := len(w.live(1)); n > before {
			t.Fatalf("%d old instances, and there were %d: the new ones replace them", n, before)
		}
	}
	if r := finish(t, w, 3); r.Phase != core.RolloutSucceeded {
		t.Errorf("%s: %+v", r.Phase, r.Failure)
	}
	wantEnd(t, w, 2, 6)
}

func TestRollingRollbackCauses(t *testing.T) {
	for name, c := range map[string]struct {
		phase core.RolloutPhase
		spoil func(w *world)
		least int
		want  string
	}{
		"permanent": {core.RolloutSwitching, func(w *world) {
			w.report(w.live(2)[len(w.live(2))-1], func(s *core.InstanceStatus) {
				s.Phase, s.Healthy, s.Failure = core.InstanceFailed, false, &core.Failure{
					Message: "no such command", Permanent: true,
				}
			})
		}, 3, "no such command"},
		"errors": {core.RolloutSwitching, func(w *world) {
			for id, s := range w.reported {
				s.Generation, s.ErrorRate = w.routes["web"].Generation, map[int]float64{2: 0.5}
				w.reported[id] = s
			}
		}, 4, "50.00 % of the answers of revision 2 are errors"},
		"failed in the bake": {
			core.RolloutBaking, func(w *world) { w.ends(w.live(2)[1], core.InstanceFailed) }, 3, "exited with status 1",
		},
		"unhealthy in the bake": {
			core.RolloutBaking, func(w *world) { w.healthy(w.live(2)[1], false) }, 3, "GET /healthz 503",
		},
		"abort in the bake": {core.RolloutBaking, func(w *world) {
			c, err := rollout.Abort(w.view(), "abort asked for by ann")
			if err != nil {
				panic(err)
			}
			w.change(c)
		}, 4, "abort asked for by ann"},
	} {
		t.Run(name, func(t *testing.T) {
			w := rollingWorld(t, 4, "1", "0")
			w.specs[2].Rollout.MaxErrorRate = 0.1
			must(t, w.apply(2, 4))
			until(t, w, c.phase)
			actOnce(t, w, 4)
			c.spoil(w)
			if r := finish(t, w, c.least); r.Phase != core.RolloutRolledBack || !strings.Contains(r.Failure.Message, c.want) {
				t.Errorf("%s: %+v", r.Phase, r.Failure)
			}
			wantEnd(t, w, 1, 4)
		})
	}
}

func TestRollbackOfRollingRollout(t *testing.T) {
	w := rollingWorld(t, 4, "1", "0")
	w.specs[1] = specOf("web") // a rollback uses the strategy of the revision that it leaves
	w.specs[1].Rollout.Smoke = []core.SmokeCheck{{Route: "web"}}
	w.specs[2].Rollout.MaxSurge = "2"
	must(t, w.apply(2, 4))
	finish(t, w, 4)
	must(t, w.rollback(0))
	r := w.rollout()
	if r.Kind != core.RolloutRollback || r.To != 1 || r.Rolling == nil || r.Rolling.MaxSurge != "2" {
		t.Fatalf("%+v", r)
	}
	r = finish(t, w, 4)
	if r.Phase != core.RolloutSucceeded || len(w.checks) != 0 {
		t.Errorf("%s, %d checks", r.Phase, len(w.checks))
	}
	wantEnd(t, w, 1, 4)
}

func TestRollingConflicts(t *testing.T) {
	w := rollingWorld(t, 4, "1", "0")
	must(t, w.apply(2, 4))
	wantConflict(t, w.apply(2, 4), "to revision 2 is in progress already")
	until(t, w, core.RolloutSwitching)
	must(t, w.rollback(0))
	w.plan(99)
	if r := w.rollout(); r.Phase != core.RolloutRollingBack {
		t.Fatalf("%s", r.Phase)
	}
	wantNote(t, w, 0, "to revision 2, has been undone already; revision 1 serves")
	if c, err := rollout.Abort(w.view(), "x"); err != nil || c.Ended != nil || c.Goal != 1 ||
		!strings.Contains(c.Note, "is rolling back already") {
		t.Errorf("a second abort: %+v, %v", c, err)
	}
	must(t, w.apply(2, 4)) // supersedes the rollback
	finish(t, w, 4)
	wantEnd(t, w, 2, 4)
}

// Without a surge, instances of the new revision drain only when the back-off lets the old one create others.
func TestRollingBackWaitsForTheBackOff(t *testing.T) {
	w := newWorld()
	w.specs[1], w.specs[2] = rollingSpec("0", "1", "web"), rollingSpec("0", "1", "web")
	must(t, w.apply(1, 1))
	wantEnd(t, w, 1, 1)
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutSwitching)
	c, err := rollout.Abort(w.view(), "abort")
	must(t, err)
	w.change(c)
	until(t, w, core.RolloutRollingBack)
	w.service.Backoff = &core.Backoff{Revision: 1, Failures: 1, Until: w.now.Add(time.Minute)}
	wantEnd(t, w, 1, 1)
}

// atEveryStep runs one test for each step of a rolling rollout from revision 1 to 2: at that step it calls do, then it
// finishes the rollout, and calls end. Fewer than least healthy instances must never serve.
func atEveryStep(t *testing.T, least int, do func(t *testing.T, w *world), end func(t *testing.T, w *world)) {
	t.Helper()
	for at := 0; ; at++ {
		w := rollingWorld(t, 4, "1", "0")
		must(t, w.apply(2, 4))
		for range at {
			actOnce(t, w, 4)
		}
		if w.rollout().Phase == core.RolloutBaking {
			if at < 15 {
				t.Fatalf("it took %d steps", at)
			}
			return
		}
		t.Run(fmt.Sprintf("%d %s", at, w.rollout().Phase), func(t *testing.T) {
			do(t, w)
			finish(t, w, least)
			end(t, w)
		})
	}
}

func TestAbortAtEveryStep(t *testing.T) {
	atEveryStep(t, 4, func(t *testing.T, w *world) {
		c, err := rollout.Abort(w.view(), "abort asked for by ann")
		must(t, err)
		w.change(c)
	}, func(t *testing.T, w *world) {
		want := core.RolloutFailed
		if r := w.rollout(); !r.SwitchedAt.IsZero() {
			want = core.RolloutRolledBack
		}
		if r := w.rollout(); r.Phase != want || r.Failure.Message != "abort asked for by ann" {
			t.Errorf("%s: %+v", r.Phase, r.Failure)
		}
		wantEnd(t, w, 1, 4)
	})
}

func TestSupersedeAtEveryStep(t *testing.T) {
	for name, c := range map[string]struct {
		to, active int
		prepare    func(w *world)
	}{
		"by a good one":     {3, 3, func(*world) {}},
		"by the one before": {1, 1, func(*world) {}},
		"by blue-green":     {3, 3, func(w *world) { w.specs[3] = specOf("web") }},
		"by one that fails": {3, 0, func(w *world) { w.bad[3] = true }},
		"by a blue-green one that fails": {3, 0, func(w *world) {
			w.specs[3], w.bad[3] = specOf("web"), true
		}},
	} {
		t.Run(name, func(t *testing.T) {
			switched := false
			atEveryStep(t, 4, func(t *testing.T, w *world) {
				c.prepare(w)
				switched = w.service.Active == 2
				must(t, w.apply(c.to, 4))
			}, func(t *testing.T, w *world) {
				active := c.active
				if active == 0 {
					active = 1
				}
				if c.active == 0 && switched {
					active = 2 // revision 2 had the traffic already
				}
				wantEnd(t, w, active, 4)
			})
		})
	}
}

// The active revision is applied again while a rollout that has superseded a rolling one has not switched.
func TestSupersedeTwice(t *testing.T) {
	for _, active := range []int{2, 1} {
		w := rollingWorld(t, 4, "1", "0")
		must(t, w.apply(2, 4))
		until(t, w, core.RolloutSwitching)
		actOnce(t, w, 4)
		must(t, w.apply(3, 4))
		if r := w.rollout(); len(r.Others) != 1 || r.Others[0] != 1 || r.From != 2 {
			t.Fatalf("from %d, others %v", r.From, r.Others)
		}
		actOnce(t, w, 4)
		must(t, w.apply(active, 5))
		finish(t, w, 4)
		wantEnd(t, w, active, 5)
	}
}

func TestScaleAtEveryStep(t *testing.T) {
	for count, least := range map[int]int{7: 4, 2: 2, 0: 0} {
		atEveryStep(t, least, func(t *testing.T, w *world) { must(t, w.scale(count)) }, func(t *testing.T, w *world) {
			wantEnd(t, w, 2, count)
		})
	}
}

func TestNodeFailureAtEveryStep(t *testing.T) {
	for name, do := range map[string]func(t *testing.T, w *world){
		"drained": func(_ *testing.T, w *world) { w.drain("n1", "node n1 is drained") },
		"unreachable": func(t *testing.T, w *world) {
			w.node("n1", rollout.NodeUnreachable)
			for range 7 {
				actOnce(t, w, 1)
			}
			w.node("n1", rollout.NodeReady)
		},
		"down": func(_ *testing.T, w *world) {
			w.crash("n1")
			w.node("n1", rollout.NodeDown)
		},
	} {
		t.Run(name, func(t *testing.T) {
			least := 1 // on the other node
			if name == "drained" {
				least = 4
			}
			atEveryStep(t, least, do, func(t *testing.T, w *world) {
				w.drain("n1", "")
				w.node("n1", rollout.NodeReady)
				want := 2
				if r := w.rollout(); !r.Phase.Good() {
					want = 1
				}
				wantEnd(t, w, want, 4)
			})
		})
	}
}
