package rollout

import (
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
)

// compileSteps returns the steps of a rollout, each with the tasks that run in it.
func compileSteps(v *View, r *core.Rollout) []core.Step {
	if len(r.Steps) > 0 {
		return r.Steps
	}
	steps := r.CompileSteps(&v.spec(r.To).Rollout)
	for i := range steps {
		revision, when := taskMoment(r, steps[i].Phase)
		steps[i].Tasks = tasksAt(v.spec(revision), when)
	}
	return steps
}

// taskMoment returns which tasks run in a phase, and the revision that declares them. A rollback runs only the tasks
// on_rollback, those of the revision that it leaves: only that one knows how to undo its own changes.
func taskMoment(r *core.Rollout, phase core.RolloutPhase) (revision int, when core.TaskMoment) {
	rollback := r.Kind == core.RolloutRollback
	switch {
	case phase == core.RolloutProvisioning && !rollback:
		return r.To, core.TaskBeforeStart
	case phase == core.RolloutVerifying && !rollback:
		return r.To, core.TaskBeforeSwitch
	case phase == core.RolloutBaking && !rollback:
		return r.To, core.TaskAfterSwitch
	case phase == core.RolloutBaking:
		return r.From, core.TaskOnRollback
	case phase == core.RolloutRollingBack && !rollback && !r.SwitchedAt.IsZero():
		return r.To, core.TaskOnRollback
	}
	return 0, ""
}

func tasksAt(s *core.Spec, when core.TaskMoment) (names []string) {
	for i := range s.Tasks {
		if when != "" && s.Tasks[i].When == when {
			names = append(names, s.Tasks[i].Name)
		}
	}
	return names
}

// stepTasks returns the names of the tasks of the current step.
func (p *planner) stepTasks(r *core.Rollout) []string {
	if r.Phase == core.RolloutRollingBack { // not in the list of steps
		revision, when := taskMoment(r, r.Phase)
		return tasksAt(p.v.spec(revision), when)
	}
	return r.Current().Tasks
}

// findRun returns the run of a task for a rollout, or nil if there is none yet.
func (p *planner) findRun(r *core.Rollout, task string) *core.TaskRun {
	isRun := func(run core.TaskRun) bool { return run.Task == task && run.Rollout == r.ID() }
	if i := slices.IndexFunc(p.out.Runs, isRun); i >= 0 {
		return &p.out.Runs[i]
	}
	if i := slices.IndexFunc(p.v.Runs, isRun); i >= 0 {
		return &p.v.Runs[i]
	}
	return nil
}

// hasTasksLeft reports whether a task of the current step has not succeeded yet.
func (p *planner) hasTasksLeft(r *core.Rollout) bool {
	return slices.ContainsFunc(p.stepTasks(r), func(task string) bool {
		run := p.findRun(r, task)
		return run == nil || run.State != core.TaskSucceeded
	})
}

// startsLater reports whether instances of To must not be created yet, because tasks or other services are first.
func (p *planner) startsLater(r *core.Rollout) bool {
	return r.Phase == core.RolloutProvisioning && p.hasTasksLeft(r) || p.awaitsServices(r)
}

// runningTask returns the unfinished run of the current step, or nil.
func (p *planner) runningTask(r *core.Rollout) *core.TaskRun {
	for _, task := range p.stepTasks(r) {
		if run := p.findRun(r, task); run != nil && !run.State.Over() {
			return run
		}
	}
	return nil
}

// failedTask returns the failure of the first task of the current step that did not succeed, or nil.
func (p *planner) failedTask(r *core.Rollout) *core.Failure {
	for _, task := range p.stepTasks(r) {
		if run := p.findRun(r, task); run != nil && run.State.Over() && run.State != core.TaskSucceeded {
			return taskFailure(run)
		}
	}
	return nil
}

// runTasks runs the tasks of the current step one after the other. done reports that none is left to run: all have
// succeeded, or one has failed.
func (p *planner) runTasks(r *core.Rollout) (done bool, failure *core.Failure) {
	for _, task := range p.stepTasks(r) {
		run := p.findRun(r, task)
		if run == nil {
			run = p.createRun(r, task)
		}
		switch {
		case !run.State.Over():
			p.addWait(core.Wait{Kind: core.WaitForTask, Text: taskProgress(run)})
			return false, nil
		case run.State != core.TaskSucceeded:
			return true, taskFailure(run)
		}
	}
	return true, nil
}

// createRun asks for the run of a task. Its id names the rollout, so there is never a second one.
func (p *planner) createRun(r *core.Rollout, task string) *core.TaskRun {
	revision, when := taskMoment(r, r.Phase)
	run := core.TaskRun{
		Format: core.Format, Service: r.Service, Task: task, Run: fmt.Sprintf("r%d", r.Number), Revision: revision,
		Rollout: r.ID(), When: when, State: core.TaskWaiting, Created: p.now,
	}
	tasks := p.v.spec(revision).Tasks
	if i := slices.IndexFunc(tasks, func(t core.TaskSpec) bool { return t.Name == task }); i >= 0 {
		run.Declare(&tasks[i])
	}
	p.out.Runs = append(p.out.Runs, run)
	return &p.out.Runs[len(p.out.Runs)-1]
}

// cancelTasks cancels the runs of a rollout that an operator aborted. If a rollout ends for another reason its tasks
// run to their end: half a migration is worse than a useless one.
func (p *planner) cancelTasks() {
	r := p.rollout
	if r == nil || r.AbortAsked == "" {
		return
	}
	for i := range p.v.Runs {
		run := p.v.Runs[i]
		if run.Rollout == r.ID() && run.When != core.TaskOnRollback && !run.State.Over() && run.Cancel == "" {
			run.Cancel = r.AbortAsked
			p.out.Runs = append(p.out.Runs, run)
		}
	}
}

// taskProgress describes an unfinished run.
func taskProgress(run *core.TaskRun) string {
	task := fmt.Sprintf("task %s of revision %d", run.Task, run.Revision)
	a := run.Attempt()
	switch {
	case run.Waiting != "":
		return task + ", which waits for " + run.Waiting
	case a == nil || a.Running.IsZero():
		return task + ", which has not started yet"
	}
	return task + ", which runs since " + formatClock(a.Running)
}

func taskFailure(run *core.TaskRun) *core.Failure {
	result := run.Result()
	return &core.Failure{
		Message: fmt.Sprintf("task %s of revision %d: %s", run.Task, run.Revision, result.Message), Logs: result.Logs,
	}
}
