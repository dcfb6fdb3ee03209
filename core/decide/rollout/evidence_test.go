package rollout_test

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// withAnswers returns the view of a world in which each traffic target has counted these answers of the new revision.
func withAnswers(w *world, each core.Answers) (v rollout.View, all core.Answers) {
	v = w.view()
	v.Counting.IsComplete = true
	for i := range v.Routes[0].Statuses {
		v.Routes[0].Statuses[i].Answers = core.RouteAnswers{Rollout: v.Rollout.ID(), Total: core.ComparedAnswers{New: each}}
		all = all.Plus(each)
	}
	return v, all
}

// releaseUntil returns a world whose second revision, with an HTTP route, has reached a phase.
func releaseUntil(t *testing.T, spec *core.Spec, phase core.RolloutPhase) *world {
	t.Helper()
	first := specOf("web")
	first.Routes[0].Protocol, spec.Routes[0].Protocol = core.ProtocolHTTP, core.ProtocolHTTP
	w := deployed(t, first)
	w.specs[2] = spec
	must(t, w.apply(2, 3))
	until(t, w, phase)
	return w
}

// No target has 20 answers by itself.
var allFail = core.Answers{Requests: 12, Errors: 12}

func TestBrokenReleaseIsTakenBackInEachStep(t *testing.T) {
	for phase, spec := range map[core.RolloutPhase]*core.Spec{
		core.RolloutCanary:    canaryOf("web"),
		core.RolloutSwitching: rollingSpec("1", "0", "web"),
		core.RolloutBaking:    specOf("web"),
	} {
		w := releaseUntil(t, spec, phase)
		v, all := withAnswers(w, allFail)

		d := rollout.Plan(v, w.now)
		if d.Rollout == nil || d.Rollout.LeadsTo() != 1 {
			t.Fatalf("%s: the rollout goes on: %+v", phase, d.Rollout)
		}
		if e := d.Rollout.Evidence; e == nil || *e != (core.Evidence{New: all, Concern: core.ConcernBroken}) {
			t.Errorf("%s: the evidence is %+v", phase, e)
		}
		w.write(d, 99)
		wantEnd(t, w, 1, 3)
	}
}

func TestBrokenReleaseThatMustStayWarnsOnce(t *testing.T) {
	for name, c := range map[string]struct {
		change     func(*rollout.View)
		hasCommand bool
	}{
		"max_error_rate = 0": {func(v *rollout.View) { v.Service.IgnoreErrors = true }, true},
		"max_error_rate = 1": {func(v *rollout.View) { v.Specs[2].Rollout.MaxErrorRate = 1 }, true},
		"a migration":        {func(v *rollout.View) { v.Counting.DataRisk = "a task has run" }, true},
		"a rollback":         {func(v *rollout.View) { v.Rollout.Kind = core.RolloutRollback }, false},
		"the old revision is down": {func(v *rollout.View) {
			for i := range v.Instances {
				v.Instances[i].Status.Healthy = v.Instances[i].Revision == 2
			}
		}, false},
	} {
		w := releaseUntil(t, specOf("web"), core.RolloutBaking)
		v, _ := withAnswers(w, allFail)
		c.change(&v)

		r := rollout.Plan(v, w.now).Rollout
		if r == nil || r.LeadsTo() != 2 || r.Evidence.Warning == "" {
			t.Fatalf("%s: %+v", name, r)
		}
		if strings.HasSuffix(r.Evidence.Warning, "instar rollback "+r.Service+" -to 1") != c.hasCommand {
			t.Errorf("%s: %s", name, r.Evidence.Warning)
		}

		v.Rollout = r
		v.Routes[0].Statuses[0].Answers.Total.New = allFail.Plus(allFail)
		if again := rollout.Plan(v, w.now).Rollout; again != nil {
			t.Errorf("%s: more errors write the rollout again: %+v", name, again.Evidence)
		}
	}
}

func TestWarningSaysIfItCountsOnlyTheLastRequests(t *testing.T) {
	for want, earlier := range map[string]core.Answers{
		"failed 29 of 29 requests":          {Requests: 9, Errors: 9},
		"failed 20 of its last 20 requests": {Requests: 900},
	} {
		w := releaseUntil(t, specOf("web"), core.RolloutBaking)
		v, _ := withAnswers(w, core.Answers{})
		v.Service.IgnoreErrors = true
		report := &v.Routes[0].Statuses[0].Answers
		report.Step, report.InStep.New = v.Rollout.CurrentIndex(), core.Answers{Requests: 20, Errors: 20}
		report.Total.New = earlier.Plus(report.InStep.New)

		if got := rollout.Plan(v, w.now).Rollout.Evidence.Warning; !strings.Contains(got, want) {
			t.Errorf("the warning is %q, want %q", got, want)
		}
	}
}

func TestEvidenceIsKeptOnlyIfAnswersAreCounted(t *testing.T) {
	w := releaseUntil(t, specOf("web"), core.RolloutBaking)
	v, all := withAnswers(w, core.Answers{Requests: 300, Errors: 1})
	end := w.now.Add(w.specs[2].Rollout.Bake.Std())
	if r := rollout.Plan(v, end).Rollout; !r.Phase.Good() || *r.Evidence != (core.Evidence{New: all}) {
		t.Errorf("%s with %+v", r.Phase, r.Evidence)
	}

	v.Specs[3] = specOf("web")
	change, err := rollout.Begin(v, rollout.Start{To: 3, Count: 3, Kind: core.RolloutDeploy}, w.now)
	if err != nil || change.Ended.Evidence.New != all {
		t.Errorf("the superseded rollout is %+v, %v", change.Ended, err)
	}

	for i := range v.Targets {
		v.Targets[i].CountsNothing = true
	}
	if r := rollout.Plan(v, end).Rollout; r.Evidence != nil {
		t.Errorf("targets that count nothing give %+v", r.Evidence)
	}
}
