package deploy

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// PauseTask stops the schedule of a task until ResumeTask. It cancels scheduled runs that have not begun; one that has begun continues.
func (e *Engine) PauseTask(ctx context.Context, meta core.Meta, service, task string) (core.Task, error) {
	return e.updateTask(ctx, meta, service, task, func(tx *state.Tx, t *core.Task) error {
		if t.Paused != nil {
			return nil
		}
		if err := checkScheduled(tx, service, task); err != nil {
			return err
		}
		if err := state.CheckLevel(tx, "pausing a task", core.LevelGuards); err != nil {
			return err
		}
		t.Paused = &core.TaskPause{By: meta.Principal, Since: e.now().UTC().Round(0), Reason: meta.Reason}
		state.Tasks.Put(tx, core.TaskID(service, task), *t)
		for id, run := range state.TaskRuns.By(tx, state.ByService, service) {
			if run.Task == task && !run.Due.IsZero() && !run.State.Over() && len(run.Attempts) == 0 && run.Cancel == "" {
				run.Cancel = "paused by " + meta.Principal
				state.TaskRuns.Put(tx, id, run)
			}
		}
		return nil
	})
}

// ResumeTask continues the schedule of a paused task with its next time. The runs of the pause are neither made up nor counted as missed.
func (e *Engine) ResumeTask(ctx context.Context, meta core.Meta, service, task string) (core.Task, error) {
	return e.updateTask(ctx, meta, service, task, func(tx *state.Tx, t *core.Task) error {
		if t.Paused == nil {
			return checkScheduled(tx, service, task)
		}
		t.Paused = nil
		if now := e.now().UTC().Round(0); now.After(t.Handled) {
			t.Handled = now
		}
		state.Tasks.Put(tx, core.TaskID(service, task), *t)
		return nil
	})
}

// updateTask calls change with the object of a task, or a new one, and returns the result.
func (e *Engine) updateTask(
	ctx context.Context, meta core.Meta, service, task string, change func(*state.Tx, *core.Task) error,
) (t core.Task, err error) {
	_, err = e.Update(ctx, meta, func(tx *state.Tx) error {
		if svc, exists := state.Services.Get(tx, service); !exists || svc.Deleting {
			return ErrNoService(service)
		}
		t, _ = state.Tasks.Get(tx, core.TaskID(service, task))
		t.Format, t.Service, t.Name = core.Format, service, task
		return change(tx, &t)
	})
	return t, err
}

// checkScheduled refuses a task that has a schedule neither in the active nor in the desired revision.
func checkScheduled(r state.Reader, service, task string) error {
	svc, _ := state.Services.Get(r, service)
	id := core.TaskID(service, task)
	refusal := core.Errorf(core.CodeNotFound, "service %q has no task %q", service, task).WithHint("`instar task list %s` lists them", service)
	for _, number := range []int{svc.Active, svc.Revision} {
		rev, _ := state.Revisions.Get(r, core.RevisionID(service, number))
		switch i := slices.IndexFunc(rev.Spec.Tasks, func(t core.TaskSpec) bool { return t.Name == task }); {
		case i < 0:
		case rev.Spec.Tasks[i].Schedule != "":
			return nil
		default:
			refusal = core.Errorf(core.CodeInvalid, "task %q of service %q has no schedule: it runs %s", task, service, rev.Spec.Tasks[i].Text()).
				WithHint("only schedules can be paused; to end a run: instar task cancel %s %s", service, task)
		}
	}
	return refusal.WithObject(core.KindTask, id)
}
