package rollout_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// startApproval returns a world in which revision 2 waits for two approvals, not counting that of ann, who applied it.
func startApproval(t *testing.T) *world {
	t.Helper()
	w := deployed(t, specOf("web"))
	w.specs[2] = specOf("web")
	w.specs[2].Rollout.Approval = &core.ApprovalSpec{By: 2, Within: core.Duration(8 * time.Hour), NotAuthor: true}
	must(t, w.apply(2, 3))
	r := w.rollout()
	r.Author = "ann"
	w.rollouts[r.Number] = r
	until(t, w, core.RolloutApproving)
	return w
}

func decide(t *testing.T, w *world, a core.Approval) rollout.Change {
	t.Helper()
	c, err := rollout.Approve(w.view(), a, w.now)
	must(t, err)
	if c.Note == "" {
		w.change(c)
	}
	return c
}

func TestApproval(t *testing.T) {
	w := startApproval(t)
	wantPools(t, w, "1:100[01 02 03] 2:0p[04 05 06]")
	if _, err := rollout.Approve(w.view(), core.Approval{By: "ann"}, w.now); core.CodeOf(err) != core.CodeDenied {
		t.Errorf("the author approves: %v", err)
	}
	decide(t, w, core.Approval{By: "bob"})
	if c := decide(t, w, core.Approval{By: "bob"}); c.Note == "" {
		t.Error("a second approval of the same person counts")
	}
	w.settle(7 * time.Hour)
	if w.rollout().Phase != core.RolloutApproving || !strings.Contains(w.last.Waiting, "revision 2 has 1 of 2 approvals") {
		t.Fatalf("%s: %s", w.rollout().Phase, w.last.Waiting)
	}
	decide(t, w, core.Approval{By: "eve"})
	until(t, w, core.RolloutSwitching)
	wantEnd(t, w, 2, 3)
}

func TestRejectedOrLateApproval(t *testing.T) {
	w := startApproval(t)
	decide(t, w, core.Approval{By: "ann", Rejected: true, Reason: "wrong prices"})
	w.plan(99)
	if r := w.rollout(); r.Phase != core.RolloutFailed || r.Failure.Message != "rejected by ann: wrong prices" {
		t.Errorf("%s, %+v", r.Phase, r.Failure)
	}
	history := []core.Rollout{w.rollouts[1], w.rollouts[2]}
	if _, err := rollout.Rollback(w.view(), 2, history, byAnn, w.now); core.CodeOf(err) != core.CodeDenied {
		t.Errorf("a rollback to the rejected revision: %v", err)
	}
	w = startApproval(t)
	w.settle(9 * time.Hour)
	if r := w.rollout(); r.Phase != core.RolloutFailed || r.Failure.Message != "0 of 2 approvals within 8h0m0s" {
		t.Errorf("%s, %+v", r.Phase, r.Failure)
	}
	if _, err := rollout.Approve(w.view(), core.Approval{By: "bob"}, w.now); core.CodeOf(err) != core.CodeConflict {
		t.Errorf("an approval after the end: %v", err)
	}
}

func TestStepNeedsApproval(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = canaryOf("web")
	w.specs[2].Rollout.Canary[0].Approval = &core.ApprovalSpec{By: 1, Within: core.Duration(time.Hour)}
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutCanary)
	w.settle(30 * time.Minute)
	if r := w.rollout(); r.Canary.Step != 2 || !strings.Contains(w.last.Waiting, "0 of 1 approvals") {
		t.Fatalf("step %d: %s", r.Canary.Step, w.last.Waiting)
	}
	decide(t, w, core.Approval{By: "bob"})
	w.settle(time.Second)
	if w.rollout().Canary.Step != 3 {
		t.Errorf("the step does not end: %s", w.last.Waiting)
	}
}

func TestFullPromotionStopsAtAnApproval(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = canaryOf("web")
	w.specs[2].Rollout.Canary[1].Approval = &core.ApprovalSpec{By: 1, Within: core.Duration(time.Hour)}
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutCanary)
	promote(t, w, true)
	w.settle(time.Minute)
	if w.rollout().Phase != core.RolloutCanary || w.rollout().Canary.Step != 3 {
		t.Errorf("the rollout is %s, %+v", w.rollout().Phase, w.rollout().Canary)
	}
}

func TestLocalUserCountsOnceOnAllNodes(t *testing.T) {
	w := startApproval(t)
	r := w.rollout()
	r.Author = "local:ann"
	w.rollouts[r.Number] = r
	if _, err := rollout.Approve(w.view(), core.Approval{By: "local:ann@n2"}, w.now); core.CodeOf(err) != core.CodeDenied {
		t.Errorf("the author approves on another node: %v", err)
	}
	decide(t, w, core.Approval{By: "local:bob@n2"})
	if c := decide(t, w, core.Approval{By: "local:bob@n3"}); c.Note == "" {
		t.Error("a second approval on another node counts")
	}
}

// The approval of a step is also needed if the old revision has no requests to share. A rollback does not avoid it
// either.
func TestApprovalOfSkippedStep(t *testing.T) {
	for _, rejected := range []bool{false, true} {
		w := deployed(t, specOf())
		w.specs[2] = canaryOf("web")
		w.specs[2].Rollout.Canary[1].Approval = &core.ApprovalSpec{By: 1, Within: core.Duration(time.Hour)}
		must(t, w.apply(2, 3))
		w.settle(30 * time.Minute)
		if w.service.Active != 1 || !strings.Contains(w.last.Waiting, "0 of 1 approvals") {
			t.Fatalf("revision %d is active: %s", w.service.Active, w.last.Waiting)
		}
		decide(t, w, core.Approval{By: "bob", Rejected: rejected})
		if !rejected {
			wantEnd(t, w, 2, 3)
			continue
		}
		w.settle(time.Minute)
		if _, err := rollout.Rollback(w.view(), 2, []core.Rollout{w.rollouts[1], w.rollouts[2]}, byAnn,
			w.now); core.CodeOf(err) != core.CodeDenied {
			t.Errorf("a rollback to the rejected revision: %v", err)
		}
	}
}

func TestOnlyNamedPeopleApprove(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = specOf("web")
	w.specs[2].Rollout.Approval = &core.ApprovalSpec{By: 1, Within: core.Duration(time.Hour), From: []string{"local:bob"}}
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutApproving)
	if _, err := rollout.Approve(w.view(), core.Approval{By: "token:bob"}, w.now); core.CodeOf(err) != core.CodeDenied {
		t.Errorf("another principal approves: %v", err)
	}
	decide(t, w, core.Approval{By: "local:bob@n2"})
	wantEnd(t, w, 2, 3)
}
