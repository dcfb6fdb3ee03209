package rollout_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// withTasks adds a task for each moment to a spec, with the moment as its name.
func withTasks(s *core.Spec, moments ...core.TaskMoment) *core.Spec {
	for _, when := range moments {
		s.Tasks = append(s.Tasks, core.TaskSpec{
			Name: strings.ReplaceAll(string(when), "_", "-"), When: when, Command: []string{"./" + string(when)},
			Timeout: core.Duration(time.Hour),
		})
	}
	return s
}

var everyMoment = []core.TaskMoment{
	core.TaskBeforeStart, core.TaskBeforeSwitch, core.TaskAfterSwitch, core.TaskOnRollback,
}

// settleTasks lets everything act until the rollout waits for time or a task, and returns the runs that have not ended.
func settleTasks(t *testing.T, w *world) string {
	t.Helper()
	for range 300 {
		if d := w.plan(1 << 30); !w.runAgents() && d.Empty() {
			var open []string
			for _, id := range slices.Sorted(maps.Keys(w.tasks)) {
				if run := w.tasks[id]; !run.State.Over() {
					open = append(open, run.Task+" "+run.Run)
				}
			}
			return strings.Join(open, ", ")
		}
	}
	t.Fatalf("does not converge: %s", w.last.Waiting)
	return ""
}

// endTask ends the run of a task of the newest rollout.
func (w *world) endTask(task string, how core.TaskRunState) {
	r := w.rollout()
	id := core.TaskRunID("web", task, "r"+strings.TrimPrefix(r.ID(), "web/"))
	run := w.tasks[id]
	run.State, run.Ended = how, w.now
	run.Attempts = []core.TaskAttempt{
		{Result: &core.TaskResult{State: how, Message: "exited with status 1", Logs: []string{"no such table"}}},
	}
	w.tasks[id] = run
}

func wantTasks(t *testing.T, w *world, want string) {
	t.Helper()
	if got := settleTasks(t, w); got != want {
		t.Fatalf("%q runs, want %q (%s: %s)", got, want, w.rollout().Phase, w.last.Waiting)
	}
}

func TestTasksRunInTheirSteps(t *testing.T) {
	for _, strategy := range []core.Strategy{core.StrategyBlueGreen, core.StrategyRolling} {
		t.Run(string(strategy), func(t *testing.T) {
			w := deployed(t, specOf("web"))
			w.specs[2] = withTasks(specOf("web"), everyMoment...)
			w.specs[2].Rollout.Strategy = strategy
			if strategy == core.StrategyRolling {
				// old instances drain first
				w.specs[2].Rollout.MaxSurge, w.specs[2].Rollout.MaxUnavailable, w.specs[2].Rollout.KeepPrevious = "0", "1", 0
			}
			must(t, w.apply(2, 3))
			wantTasks(t, w, "before-start r2")
			if len(w.live(2)) != 0 || len(w.live(1)) != 3 {
				t.Fatalf("%d instances of revision 2 and %d of 1 before the start", len(w.live(2)), len(w.live(1)))
			}
			w.now = w.now.Add(50 * time.Minute) // longer than the progress deadline
			w.endTask("before-start", core.TaskSucceeded)
			wantTasks(t, w, "before-switch r2")
			if pools := w.pools("web"); strings.Contains(pools, "2:") {
				t.Fatalf("users or smoke checks get to revision 2 before its migration: %s", pools)
			}
			w.now = w.now.Add(50 * time.Minute)
			w.endTask("before-switch", core.TaskSucceeded)
			wantTasks(t, w, "after-switch r2")
			if w.service.Active != 2 || w.rollout().Phase != core.RolloutBaking {
				t.Fatalf("%d serves, %s", w.service.Active, w.rollout().Phase)
			}
			w.now = w.now.Add(time.Hour)
			wantTasks(t, w, "after-switch r2") // the bake does not end before
			w.endTask("after-switch", core.TaskSucceeded)
			wantEnd(t, w, 2, 3)
			if len(w.tasks) != 3 || w.rollout().Phase != core.RolloutSucceeded {
				t.Errorf("%d tasks have run, %s", len(w.tasks), w.rollout().Phase)
			}
		})
	}
}

func TestFailedTaskFailsTheRollout(t *testing.T) {
	for _, when := range everyMoment[:2] {
		for _, how := range []core.TaskRunState{core.TaskFailed, core.TaskInterrupted, core.TaskCancelled} {
			w := deployed(t, specOf("web"))
			w.specs[2] = withTasks(specOf("web"), when, core.TaskOnRollback)
			must(t, w.apply(2, 3))
			settleTasks(t, w)
			w.endTask(w.specs[2].Tasks[0].Name, how)
			wantEnd(t, w, 1, 3)
			r := w.rollout()
			if r.Phase != core.RolloutFailed || !strings.Contains(r.Failure.Message, "exited with status 1") ||
				!slices.Equal(r.Failure.Logs, []string{"no such table"}) {
				t.Errorf("%s %s: %s, %+v", when, how, r.Phase, r.Failure)
			}
			if len(w.tasks) != 1 {
				t.Errorf("%d tasks have run; before the switch there is nothing to undo", len(w.tasks))
			}
		}
	}
}

func TestFailedTaskAfterTheSwitchRollsBack(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = withTasks(specOf("web"), core.TaskAfterSwitch, core.TaskOnRollback)
	must(t, w.apply(2, 3))
	wantTasks(t, w, "after-switch r2")
	w.endTask("after-switch", core.TaskFailed)
	wantTasks(t, w, "on-rollback r2")
	wantPools(t, w, "1:100[01 02 03]")
	if w.rollout().Phase != core.RolloutRollingBack {
		t.Errorf("%s while its task runs", w.rollout().Phase)
	}
	w.endTask("on-rollback", core.TaskFailed) // the rollback ends all the same
	wantEnd(t, w, 1, 3)
	if r := w.rollout(); r.Phase != core.RolloutRolledBack ||
		!strings.Contains(r.History[len(r.History)-1].Note, "on-rollback") {
		t.Errorf("%s: %+v", r.Phase, r.History)
	}
}

func TestRollbackRunsItsTasks(t *testing.T) {
	w := deployed(t, withTasks(specOf("web")))
	w.specs[1] = withTasks(specOf("web"), everyMoment...) // its other tasks must not run
	w.specs[2] = withTasks(specOf("web"), core.TaskOnRollback)
	must(t, w.apply(2, 3))
	if !w.settle(2 * time.Hour) {
		t.Fatal(w.last.Waiting)
	}
	c, err := rollout.Begin(w.view(), rollout.Start{To: 1, Count: 3, Kind: core.RolloutRollback}, w.now)
	must(t, err)
	w.change(c)
	wantTasks(t, w, "on-rollback r3")
	if run := w.tasks["web/on-rollback/r3"]; run.Revision != 2 || w.service.Active != 1 {
		t.Errorf("of revision %d, %d serves", run.Revision, w.service.Active)
	}
	w.endTask("on-rollback", core.TaskSucceeded)
	wantEnd(t, w, 1, 3)
	if len(w.tasks) != 1 {
		t.Errorf("%d tasks have run", len(w.tasks))
	}
}

func TestAbortCancelsTheTask(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = withTasks(specOf("web"), core.TaskBeforeSwitch)
	must(t, w.apply(2, 3))
	settleTasks(t, w)
	c, err := rollout.Abort(w.view(), "abort asked for by ann")
	must(t, err)
	w.change(c)
	settleTasks(t, w)
	if run := w.tasks["web/before-switch/r2"]; run.Cancel != "abort asked for by ann" {
		t.Errorf("the run goes on: %+v", run)
	}
	if w.rollout().Phase != core.RolloutFailed {
		t.Errorf("%s", w.rollout().Phase)
	}
	wantPools(t, w, "1:100[01 02 03]")
}

// A superseded rollout does not cancel its task: half a migration is worse than a useless one.
func TestSupersededRolloutLetsItsTaskEnd(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = withTasks(specOf("web"), core.TaskBeforeSwitch)
	w.specs[3] = withTasks(specOf("web"), core.TaskBeforeSwitch)
	must(t, w.apply(2, 3))
	wantTasks(t, w, "before-switch r2")
	must(t, w.apply(3, 3))
	wantTasks(t, w, "before-switch r2, before-switch r3")
	if run := w.tasks["web/before-switch/r2"]; run.Cancel != "" {
		t.Errorf("it is cancelled: %s", run.Cancel)
	}
	w.endTask("before-switch", core.TaskSucceeded)
	wantEnd(t, w, 3, 3)
}

func TestTasksRunWithoutInstances(t *testing.T) {
	w := newWorld()
	w.specs[1] = withTasks(specOf("web"), everyMoment[:3]...)
	must(t, w.apply(1, 0))
	for _, when := range w.specs[1].Tasks {
		wantTasks(t, w, when.Name+" r1")
		w.endTask(when.Name, core.TaskSucceeded)
	}
	wantEnd(t, w, 1, 0)

	w.specs[2] = withTasks(specOf("web"), core.TaskBeforeSwitch)
	must(t, w.apply(2, 0))
	wantTasks(t, w, "before-switch r2")
	w.endTask("before-switch", core.TaskFailed)
	wantEnd(t, w, 1, 0)
}

// An instance that fails while a task runs does not end the rollout before the task has ended.
func TestRunningTaskDelaysFailure(t *testing.T) {
	w := deployed(t, specOf("web"))
	w.specs[2] = withTasks(specOf("web"), core.TaskBeforeSwitch)
	must(t, w.apply(2, 3))
	settleTasks(t, w)
	w.report(w.live(2)[0], func(s *core.InstanceStatus) {
		s.Phase, s.Healthy, s.Failure = core.InstanceFailed, false, &core.Failure{Message: "no such command", Permanent: true}
	})
	wantTasks(t, w, "before-switch r2")
	if w.rollout().Phase != core.RolloutVerifying {
		t.Fatalf("%s while its task runs", w.rollout().Phase)
	}
}
