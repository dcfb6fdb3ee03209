package rollout_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// startAnalysed returns a world in which revision 2 has its first requests, and is compared with revision 1.
func startAnalysed(t *testing.T, without core.WithoutData) *world {
	t.Helper()
	w := deployed(t, specOf("web"))
	w.specs[2] = canaryOf("web")
	w.specs[2].Rollout.Analysis = &core.AnalysisSpec{Requests: 100, WithoutData: without}
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutCanary)
	if !w.settle(time.Second) {
		t.Fatal(w.last.Waiting)
	}
	return w
}

// judge stores the result of an analysis of the current step.
func judge(w *world, outcome core.Outcome, text string) {
	r := w.rollout()
	w.verdict = &core.Verdict{
		Rollout: r.ID(), Step: r.CurrentIndex(), Since: r.Measured(), At: w.now, Outcome: outcome, Text: text,
	}
}

func TestStepEndsOnlyIfItsAnalysisPasses(t *testing.T) {
	w := startAnalysed(t, core.WithoutDataWaits)
	if !w.settle(time.Hour) || w.rollout().Canary.Step != 2 ||
		!strings.HasPrefix(w.last.Waiting, "analysis of revision 2") {
		t.Fatalf("without a verdict: step %d, %s", w.rollout().Canary.Step, w.last.Waiting)
	}
	for _, outcome := range []core.Outcome{core.OutcomeInconclusive, core.OutcomeError} {
		judge(w, outcome, "n2 is silent")
		if !w.settle(time.Hour) || w.rollout().Canary.Step != 2 ||
			!strings.Contains(w.last.Waiting, "step 1 of 2 cannot end yet: n2 is silent") {
			t.Errorf("%s: step %d, %s", outcome, w.rollout().Canary.Step, w.last.Waiting)
		}
	}
	judge(w, core.OutcomePass, "fine")
	w.settle(time.Second)
	if r := w.rollout(); r.Canary.Step != 3 || len(r.Verdicts) != 1 || r.Verdicts[0].Text != "fine" {
		t.Errorf("after a pass: step %d, verdicts %+v", r.Canary.Step, r.Verdicts)
	}
	// The verdict is of the step before.
	w.settle(time.Hour)
	if w.rollout().Canary.Step != 3 {
		t.Errorf("an old verdict ends the next step: %+v", w.rollout().Canary)
	}
}

func TestFailedAnalysisEndsTheRollout(t *testing.T) {
	w := startAnalysed(t, core.WithoutDataWaits)
	judge(w, core.OutcomeFail, "p99 is 412 ms")
	w.plan(99)
	if r := w.rollout(); r.Phase != core.RolloutFailed || r.Failure.Message != "step 1 of 2 failed: p99 is 412 ms" ||
		len(r.Verdicts) != 1 {
		t.Errorf("%s: %+v, %+v", r.Phase, r.Failure, r.Verdicts)
	}
	wantPools(t, w, "1:100[01 02 03]")
}

func TestWithoutData(t *testing.T) {
	w := startAnalysed(t, core.WithoutDataRollsBack)
	judge(w, core.OutcomeInconclusive, "too few")
	w.plan(99)
	if r := w.rollout(); r.Phase != core.RolloutFailed ||
		!strings.Contains(r.Failure.Message, "cannot be judged: too few") {
		t.Errorf("roll_back: %s, %+v", r.Phase, r.Failure)
	}

	w = startAnalysed(t, core.WithoutDataPauses)
	w.now = w.now.Add(11 * time.Minute)
	judge(w, core.OutcomeInconclusive, "too few")
	w.settle(time.Second)
	if r := w.rollout(); r.Phase != core.RolloutCanary || r.Canary.Paused == "" {
		t.Fatalf("pause: %s, %+v", r.Phase, r.Canary)
	}
	c, err := rollout.Resume(w.view(), "ann")
	must(t, err)
	w.change(c)
	w.settle(time.Second)
	if w.rollout().Canary.Step != 3 {
		t.Errorf("an operator resumes, and the step goes on: %+v", w.rollout().Canary)
	}
}

func TestAnalysisInTheBake(t *testing.T) {
	start := func() *world {
		w := deployed(t, specOf("web"))
		w.specs[2] = specOf("web")
		w.specs[2].Rollout.Analysis = &core.AnalysisSpec{Requests: 100, WithoutData: core.WithoutDataWaits}
		must(t, w.apply(2, 3))
		until(t, w, core.RolloutBaking)
		return w
	}
	w := start()
	judge(w, core.OutcomeFail, "errors")
	until(t, w, core.RolloutRolledBack)
	if w.service.Active != 1 {
		t.Errorf("revision %d is active", w.service.Active)
	}
	w = start()
	w.settle(2 * time.Hour)
	if w.rollout().Phase != core.RolloutBaking {
		t.Fatalf("without a verdict the bake ends: %s", w.rollout().Phase)
	}
	promote(t, w, false)
	until(t, w, core.RolloutRetiring)
}

func TestStepFailsWhileItWaitsForAnApproval(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = canaryOf("web")
	w.specs[2].Rollout.Analysis = &core.AnalysisSpec{Requests: 100, WithoutData: core.WithoutDataWaits}
	w.specs[2].Rollout.Canary[0].Approval = &core.ApprovalSpec{By: 1, Within: core.Duration(24 * time.Hour)}
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutCanary)
	w.settle(time.Second)
	w.now = w.now.Add(11 * time.Minute)
	judge(w, core.OutcomePass, "fine")
	w.plan(99)
	judge(w, core.OutcomeFail, "errors")
	w.plan(99)
	if r := w.rollout(); r.Phase != core.RolloutFailed || len(r.Verdicts) != 1 || r.Verdicts[0].Text != "errors" {
		t.Errorf("%s: %+v", r.Phase, r.Verdicts)
	}
}

// A step with the weight 0 judges the new revision before any customer reaches it.
func TestAnalysisWithoutCustomers(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = canaryOf("web")
	w.specs[2].Rollout.Canary = []core.CanaryStep{
		{Pause: core.Duration(time.Minute), Analysis: &core.AnalysisSpec{Requests: 100, WithoutData: core.WithoutDataWaits}},
	}
	must(t, w.apply(2, 3))
	until(t, w, core.RolloutCanary)
	w.settle(time.Hour)
	wantPools(t, w, "1:100[01 02 03] 2:0p[04 05 06]")
	judge(w, core.OutcomePass, "fine")
	until(t, w, core.RolloutSwitching)
}
