package rollout_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// Each case is a list of commands, each with the revision that must serve after it:
//
//	good N      apply revision N, and wait until it has been baked
//	bad N       apply revision N, which never becomes healthy, and wait until it has failed
//	spoilt N    apply revision N, which crashes in its bake, and wait until it is rolled back
//	begin N     apply revision N, and do not wait
//	bake N      apply revision N, and wait until it has the traffic
//	scale N     change the count
//	abort       abort the rollout
//	cold        wait until no revision is warm
//	wait        wait until the rollout is done
//	rollback    undo the newest deploy, and wait
//	rollback N  return to revision N, and wait
//	back N      return to revision N, and do not wait; 0: undo the newest deploy
func TestRollbackUndoesTheNewestDeploy(t *testing.T) {
	for _, story := range []string{
		"good 1:1 good 2:2 bad 3:2 rollback:2 rollback:2",
		"good 1:1 good 2:2 cold:2 bad 3:2 rollback:2",
		"good 1:1 spoilt 2:1 rollback:1",
		"good 1:1 good 2:2 spoilt 3:2 rollback:2 rollback:2",
		"good 1:1 good 2:2 rollback:1 rollback:1 cold:1 rollback:1",
		"good 1:1 good 2:2 good 3:3 rollback:2 rollback:2 rollback 1:1 rollback:1 rollback 3:3 rollback:2",
		"good 1:1 good 2:2 good 3:3 cold:3 rollback:2 cold:2 rollback:2",
		"good 1:1 good 2:2 rollback 2:2 rollback 1:1 rollback 1:1",
		"good 1:1 good 2:2 rollback:1 good 3:3 rollback:1 rollback:1",
		"good 1:1 good 2:2 rollback:1 good 2:2 rollback:1",
		"good 1:1 good 2:2 good 1:1 rollback:2 rollback:2", // the content of revision 1 is applied again
		"good 1:1 good 2:2 cold:2 bad 1:2 rollback:2",
		"good 1:1 begin 2:1 rollback:1 rollback:1",
		"good 1:1 bake 2:2 rollback:1 rollback:1",
		"good 1:1 bake 2:2 rollback 2:2 wait:2",
		"good 1:1 begin 2:1 abort:1 rollback:1",
		"good 1:1 bake 2:2 abort:1 rollback:1",
		"good 1:1 begin 2:1 good 3:3 rollback:1", // 2 never served
		"good 1:1 bake 2:2 good 3:3 rollback:2",  // 2 did
		"good 1:1 begin 2:1 begin 1:1 rollback:1",
		"good 1:1 good 2:2 scale 5:2 rollback:1 scale 2:1 rollback:1",
		"good 1:1 good 2:2 bad 3:2 scale 5:2 rollback:2",
		"good 1:1 good 2:2 cold:2 back 1:2 rollback:1", // the second rollback comes before the first has switched
		"good 1:1 good 2:2 cold:2 back 1:2 rollback 2:2 rollback:1",
		"good 1:1 good 2:2 cold:2 back 1:2 abort:2 rollback 1:1", // an aborted rollback may be repeated
		"good 1:1 good 2:2 cold:2 back 0:2 abort:2 rollback:1",
		"bad 1:0 rollback:0",
		"begin 1:0 rollback:0 rollback:0",
		"good 1:1 good 1:1 good 2:2 rollback:1",
	} {
		t.Run(story, func(t *testing.T) {
			w := newWorld()
			for n := 1; n <= 3; n++ {
				w.specs[n] = specOf("web")
			}
			words := strings.Fields(story)
			for i := 0; i < len(words); i++ {
				command, rest, found := strings.Cut(words[i], ":")
				number, active := 0, 0
				if !found {
					i++
					_, err := fmt.Sscanf(words[i], "%d:%d", &number, &active)
					must(t, err)
				} else if _, err := fmt.Sscan(rest, &active); err != nil {
					t.Fatal(err)
				}
				runCommand(t, w, command, number)
				if w.service.Active != active {
					t.Fatalf("after %q of %v: revision %d serves, want %d (%s)",
						command, words[:i+1], w.service.Active, active, w.rollout().Phase)
				}
			}
			if !w.settle(2*time.Hour) || w.service.Previous != 0 || len(w.instances) != len(w.live(w.service.Active)) {
				t.Errorf("in the end %d instances, %+v: %s", len(w.instances), w.service, w.last.Waiting)
			}
		})
	}
}

// runCommand runs one command.
func runCommand(t *testing.T, w *world, command string, number int) {
	t.Helper()
	count := 2
	if w.service != nil && w.service.Count > 0 {
		count = w.service.Count
	}
	switch command {
	case "good", "begin":
		must(t, w.apply(number, count))
	case "bake":
		must(t, w.apply(number, count))
		until(t, w, core.RolloutBaking)
	case "bad":
		w.bad[number] = true
		must(t, w.apply(number, count))
	case "spoilt":
		must(t, w.apply(number, count))
		until(t, w, core.RolloutBaking)
		w.ends(w.live(number)[0], core.InstanceFailed)
	case "scale":
		must(t, w.scale(number))
	case "abort":
		c, err := rollout.Abort(w.view(), "abort")
		must(t, err)
		w.change(c)
	case "cold":
		if !w.settle(2 * time.Hour) {
			t.Fatal(w.last.Waiting)
		}
	case "rollback":
		must(t, w.rollback(number))
	case "back":
		must(t, w.rollback(number))
		return
	case "wait":
	default:
		t.Fatalf("unknown command %q", command)
	}
	if command == "begin" || command == "bake" {
		return
	}
	for !w.rollout().Phase.Done() {
		if d := w.plan(99); !w.runAgents() && d.Empty() {
			if d.Wake.IsZero() {
				t.Fatalf("%s does not end: %s", command, d.Waiting)
			}
			w.now = d.Wake
		}
	}
	clear(w.bad)
}

// The warm instances die after the rollback has switched the routes, before a data plane has applied them. The traffic
// must return to the revision that still serves.
func TestRollbackToDeadRevisionIsUndone(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = specOf("web")
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutRetiring)
	must(t, w.rollback(0))
	w.plan(99)
	if r := w.rollout(); r.Phase != core.RolloutSwitching {
		t.Fatalf("the rollback is %s, want it switching", r.Phase)
	}
	for _, id := range w.live(1) {
		w.ends(id, core.InstanceFailed)
	}
	w.plan(99)
	r := w.rollout()
	if r.Phase != core.RolloutRollingBack || w.service.Active != 2 || r.Failure == nil ||
		!strings.Contains(r.Failure.Message, "revision 1") {
		t.Errorf("the rollback is %s, revision %d active: %+v", r.Phase, w.service.Active, r.Failure)
	}
	if pools := w.pools("web"); !strings.Contains(pools, "2:100[04 05 06]") {
		t.Errorf("the pools are %s, want everything at revision 2", pools)
	}
	wantEnd(t, w, 2, 3)
}

func TestRollbackToWarmRevisionIsOneTransaction(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = specOf("web")
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutRetiring)
	must(t, w.rollback(0))
	w.plan(99)
	wantPools(t, w, "1:100[01 02 03] 2:0[04 05 06]")
	if r := w.rollout(); r.Phase != core.RolloutSwitching || r.Kind != core.RolloutRollback || r.To != 1 ||
		r.From != 2 || w.service.Active != 1 {
		t.Errorf("%s: %+v", r.Phase, r)
	}
	if old := w.rollouts[2]; old.Phase != core.RolloutSucceeded || old.EndedAt.IsZero() {
		t.Errorf("the rollout before is %s", old.Phase)
	}
	made := w.created
	wantEnd(t, w, 1, 3)
	if w.created != made {
		t.Errorf("%d instances were made", w.created-made)
	}
}

func TestLaterRollbackHasNoSmokeChecks(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[1].Rollout.Smoke = []core.SmokeCheck{{Route: "web"}}
	w.specs[2] = specOf("web")
	must(t, w.apply(2, 3))
	wantEnd(t, w, 2, 3)
	must(t, w.rollback(0))
	w.plan(99)
	if r := w.rollout(); r.Phase != core.RolloutProvisioning || r.To != 1 {
		t.Fatalf("%s to %d", r.Phase, r.To)
	}
	until(t, w, core.RolloutSwitching)
	if len(w.checks) != 0 {
		t.Error("smoke checks were made")
	}
	// A rollback does not bake. An instance that fails is replaced, and does not cause another rollback.
	until(t, w, core.RolloutRetiring)
	w.ends(w.live(1)[0], core.InstanceFailed)
	w.plan(99)
	if r := w.rollout(); r.Phase != core.RolloutRetiring {
		t.Errorf("%s", r.Phase)
	}
	wantEnd(t, w, 1, 3)
}

func TestRollbackWaitsForWarmInstances(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = specOf("web")
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutRetiring)
	w.healthy(w.live(1)[0], false)
	must(t, w.rollback(1))
	w.plan(99)
	if r := w.rollout(); r.Phase != core.RolloutVerifying {
		t.Fatalf("%s with two of three instances", r.Phase)
	}
	wantPools(t, w, "2:100[04 05 06]")
	wantEnd(t, w, 1, 3)
}

func TestRollbackDuringARolloutAborts(t *testing.T) {
	for phase, want := range map[core.RolloutPhase]core.RolloutPhase{
		core.RolloutProvisioning: core.RolloutFailed, core.RolloutBaking: core.RolloutRollingBack,
	} {
		w := deployed(t, specOf("web"))
		w.specs[2] = specOf("web")
		must(t, w.apply(2, 3))
		until(t, w, phase)
		must(t, w.rollback(0))
		w.plan(99)
		if r := w.rollout(); r.Phase != want || r.Number != 2 {
			t.Errorf("from %s: rollout %d is %s", phase, r.Number, r.Phase)
		}
		wantEnd(t, w, 1, 3)
	}
}

func TestAbortInEveryPhase(t *testing.T) {
	for phase, want := range map[core.RolloutPhase]core.RolloutPhase{
		core.RolloutProvisioning: core.RolloutFailed, core.RolloutVerifying: core.RolloutFailed,
		core.RolloutSwitching: core.RolloutRollingBack, core.RolloutBaking: core.RolloutRollingBack,
	} {
		t.Run(phase.String(), func(t *testing.T) {
			w := deployed(t, specOf("web"))
			w.specs[2] = specOf("web")
			must(t, w.apply(2, 3))
			until(t, w, phase)
			c, err := rollout.Abort(w.view(), "abort asked for by ann")
			must(t, err)
			w.change(c)
			w.plan(99)
			if r := w.rollout(); r.Phase != want || r.Failure.Message != "abort asked for by ann" {
				t.Fatalf("%s: %+v", r.Phase, r.Failure)
			}
			wantEnd(t, w, 1, 3)
			wantPools(t, w, "1:100[01 02 03]")
		})
	}
}
