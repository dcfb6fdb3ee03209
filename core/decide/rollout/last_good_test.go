package rollout_test

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/decide/undo"
)

// overtaken returns a world in which revision 3 bakes. It has overtaken revision 2, whose answers were these.
func overtaken(t *testing.T, second core.Answers) *world {
	t.Helper()
	w := releaseUntil(t, specOf("web"), core.RolloutBaking)
	w.specs[3] = w.specs[2]
	v, _ := withAnswers(w, second)
	change, err := rollout.Begin(v, rollout.Start{To: 3, Count: 3, Kind: core.RolloutDeploy}, w.now)
	must(t, err)
	w.change(change)
	until(t, w, core.RolloutBaking)
	return w
}

func TestLastGoodRevisionIsTheGoalIfTheOneAfterItFails(t *testing.T) {
	for goal, second := range map[int]core.Answers{1: {Requests: 2, Errors: 2}, 2: {Requests: 2}} {
		w := overtaken(t, second)
		if v := w.view(); v.Service.Previous != 1 {
			t.Errorf("during the bake, revision %d is warm", v.Service.Previous)
		}

		v, _ := withAnswers(w, core.Answers{Requests: 100})
		d := rollout.Plan(v, w.now.Add(w.specs[3].Rollout.Bake.Std()))
		if r := d.Rollout; r.Result() != core.ResultGood || undo.Goal(r) != goal || d.Service.Previous != goal {
			t.Errorf("after %+v, the goal is %d, and revision %d is warm", second, undo.Goal(r), d.Service.Previous)
		}
	}
}

func TestRollbackWithDataSkipsNoRevision(t *testing.T) {
	w := overtaken(t, core.Answers{Requests: 2, Errors: 2})
	for goal, restoresData := range map[int]bool{1: false, 2: true} {
		v := w.view()
		v.RestoresData = restoresData
		change, err := rollout.Rollback(v, 0, []core.Rollout{*v.Rollout}, byAnn, w.now)
		if err != nil || change.Goal != goal {
			t.Errorf("with data %v, the goal is %d: %v", restoresData, change.Goal, err)
		}
	}
}

func TestOldRevisionIsWatchedAfterAnAutomaticRollback(t *testing.T) {
	for want, after := range map[core.ReturnState]core.Answers{
		core.ReturnFails: allFail, core.ReturnWorks: {Requests: 12}, core.ReturnUnknown: {},
	} {
		w := releaseUntil(t, specOf("web"), core.RolloutBaking)
		v, _ := withAnswers(w, allFail)
		w.write(rollout.Plan(v, w.now), 99)
		until(t, w, core.RolloutRolledBack)

		v, _ = withAnswers(w, allFail)
		for i := range v.Routes[0].Statuses {
			v.Routes[0].Statuses[i].Answers.Returned = after
		}
		d := rollout.Plan(v, w.now)
		for d.Rollout == nil && d.Wake.After(w.now) && want == core.ReturnUnknown {
			w.now = d.Wake
			d = rollout.Plan(v, w.now)
		}

		r := d.Rollout
		if r == nil || r.Return.State != want {
			t.Fatalf("after %+v: %+v", after, r)
		}
		isOutage := want == core.ReturnFails
		if strings.Contains(r.Failure.Message, "after the return") != isOutage ||
			(r.Evidence.Concern == core.ConcernBothFail) != isOutage {
			t.Errorf("%s: %s, %+v", want, r.Failure.Message, r.Evidence)
		}
	}
}

func TestAbortIsNotWatched(t *testing.T) {
	w := releaseUntil(t, specOf("web"), core.RolloutBaking)
	v, _ := withAnswers(w, allFail)
	change, err := rollout.Abort(v, "an operator")
	must(t, err)
	if r := rollout.Plan(v.With(change), w.now).Rollout; r.Phase != core.RolloutRollingBack || r.Return != nil {
		t.Errorf("%s with %+v", r.Phase, r.Return)
	}
}
