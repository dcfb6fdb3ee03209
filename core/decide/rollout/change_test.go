package rollout_test

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

func TestConflicts(t *testing.T) {
	w := deployed(t, specOf("web"))
	wantConflict(t, w.rollback(0), "has no revision before 1")
	if err := w.rollback(7); !core.IsNotFound(err) {
		t.Errorf("rollback to nothing: %v", err)
	}
	_, err := rollout.Abort(w.view(), "x")
	wantConflict(t, err, "no rollout in progress")
	if err := w.scale(-1); core.CodeOf(err) != core.CodeInvalid {
		t.Errorf("scale to -1: %v", err)
	}

	w.specs[2], w.specs[3] = specOf("web"), specOf("web")
	must(t, w.apply(2, 3))
	wantConflict(t, w.apply(2, 3), "to revision 2 is in progress already")
	until(t, w, core.RolloutBaking)
	w.ends(w.live(2)[0], core.InstanceFailed)
	w.plan(99)
	wantConflict(t, w.apply(3, 3), "is rolling back to revision 1")
	if c, err := rollout.Abort(w.view(), "x"); err != nil || c.Ended != nil || c.Goal != 1 || c.Note == "" {
		t.Errorf("a second abort: %+v, %v", c, err)
	}
	wantEnd(t, w, 1, 3)

	must(t, w.apply(2, 3))
	until(t, w, core.RolloutRetiring)
	_, err = rollout.Abort(w.view(), "x")
	wantConflict(t, err, "is complete")
	wantNote(t, w, 2, "revision 2 serves already")
	w.change(rollout.Delete(w.view(), w.now))
	wantConflict(t, w.apply(3, 3), "is being deleted")
	wantConflict(t, w.rollback(1), "is being deleted")
	wantConflict(t, w.scale(1), "is being deleted")

	first := newWorld()
	first.specs[1] = specOf("web")
	must(t, first.apply(1, 1))
	until(t, first, core.RolloutBaking)
	_, err = rollout.Abort(first.view(), "x")
	wantConflict(t, err, "no revision was active before")
}

func TestSupersede(t *testing.T) {
	for phase, ended := range map[core.RolloutPhase]core.RolloutPhase{
		core.RolloutProvisioning: core.RolloutSuperseded, core.RolloutVerifying: core.RolloutSuperseded,
		core.RolloutSwitching: core.RolloutSuperseded, core.RolloutBaking: core.RolloutSuperseded,
		core.RolloutRetiring: core.RolloutSucceeded,
	} {
		t.Run(phase.String(), func(t *testing.T) {
			w := deployed(t, specOf("web"))
			w.specs[2], w.specs[3] = specOf("web"), specOf("web")
			must(t, w.apply(2, 3))
			until(t, w, phase)
			from := w.service.Active
			must(t, w.apply(3, 3))
			w.plan(99)
			if old, r := w.rollouts[2], w.rollout(); old.Phase != ended || r.Number != 3 || r.From != from || r.To != 3 {
				t.Errorf("rollout 2 is %s, 3 goes from %d to %d", old.Phase, r.From, r.To)
			}
			// The revision that has not served ends at once. The warm one stays until revision 3 has the traffic.
			if other, warm := w.live(3-from), from == 2; len(other) > 0 != warm || warm != (w.service.Previous == 1) {
				t.Errorf("%v of revision %d should run, %d is warm", other, 3-from, w.service.Previous)
			}
			until(t, w, core.RolloutSwitching)
			// If revision 2 has not ended its bake, revision 1 stays through that of revision 3.
			isLastGood := from == 2 && ended == core.RolloutSuperseded
			if len(w.live(3-from)) > 0 != isLastGood || (w.service.Previous != 0) != isLastGood {
				t.Errorf("%v of revision %d run after the switch", w.live(3-from), 3-from)
			}
			wantEnd(t, w, 3, 3)
		})
	}
}

func TestSupersedeByPreviousRevision(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = specOf("web")
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutVerifying)
	must(t, w.apply(1, 3)) // revision 1 has the traffic
	if w.service.Rollouts != 2 || w.rollout().Phase != core.RolloutSuperseded {
		t.Errorf("%d rollouts, the newest %s", w.service.Rollouts, w.rollout().Phase)
	}
	wantEnd(t, w, 1, 3)

	must(t, w.apply(2, 3))
	until(t, w, core.RolloutRetiring)
	made := w.created
	must(t, w.apply(1, 3)) // revision 1 is warm
	wantEnd(t, w, 1, 3)
	if w.created != made {
		t.Errorf("%d instances were made, though three were warm", w.created-made)
	}
}

func TestScale(t *testing.T) {
	w := deployed(t, specOf("web"))
	must(t, w.scale(5))
	wantEnd(t, w, 1, 5)
	wantPools(t, w, "1:100[01 02 03 04 05]")
	must(t, w.scale(2))
	w.plan(99)
	// 05 and 04 are the newest of their nodes. Then 03 is the newest of the fullest node.
	wantPools(t, w, "1:100[01 02]")
	if inst := w.instances["web-0005"]; inst.Desired != core.DesiredDrain || inst.Reason != "more than the 2 wanted" {
		t.Errorf("%+v", inst)
	}
	wantEnd(t, w, 1, 2)
	must(t, w.scale(0))
	wantEnd(t, w, 1, 0)
	wantPools(t, w, "1:100[]")
	must(t, w.scale(1))
	wantEnd(t, w, 1, 1)
}

func TestScaleDuringARollout(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = specOf("web")
	must(t, w.apply(2, 5)) // the old revision keeps its count
	until(t, w, core.RolloutVerifying)
	if len(w.live(1)) != 3 || len(w.live(2)) != 5 {
		t.Errorf("%d blue, %d green", len(w.live(1)), len(w.live(2)))
	}
	must(t, w.scale(4))
	until(t, w, core.RolloutBaking)
	if len(w.live(1)) != 4 || len(w.live(2)) != 4 {
		t.Errorf("%d blue, %d green", len(w.live(1)), len(w.live(2)))
	}
	wantEnd(t, w, 2, 4)
}

func TestDelete(t *testing.T) {
	for _, phase := range []core.RolloutPhase{core.RolloutProvisioning, core.RolloutBaking, core.RolloutRetiring} {
		w := deployed(t, specOf("web"))
		w.specs[2] = specOf("web")
		must(t, w.apply(2, 3))
		until(t, w, phase)
		w.inFlight["n1"]["web-0001"] = 1
		w.change(rollout.Delete(w.view(), w.now))
		begin := w.now
		w.plan(99)
		if w.pools("web") != "removed" {
			t.Errorf("the route has %s", w.pools("web"))
		}
		for range 50 {
			w.runAgents()
			w.plan(99)
		}
		if inst, ok := w.instances["web-0001"]; !ok || inst.Desired != core.DesiredDrain {
			t.Errorf("%+v ends with a request in flight", inst)
		}
		if !w.settle(time.Hour) || w.service != nil || len(w.instances) != 0 || len(w.routes) != 0 {
			t.Fatalf("left: %v %d instances %d routes", w.service, len(w.instances), len(w.routes))
		}
		if took := w.now.Sub(begin); took != 30*time.Second {
			t.Errorf("took %s, the drain deadline is 30s", took)
		}
	}
}
