package tasks

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// Commands has the commands on tasks and sessions. All fields are required.
type Commands struct {
	State  *state.State
	Engine *deploy.Engine
	Now    func() time.Time
}

// runName returns the name of a new run. The same request names the same run.
func runName(meta core.Meta) string {
	if meta.RequestID == "" {
		return planning.RandomText()
	}
	sum := sha256.Sum256([]byte(meta.RequestID))
	return hex.EncodeToString(sum[:5])
}

// RunTask runs a task of the active revision now, and returns the run.
func (c *Commands) RunTask(ctx context.Context, meta core.Meta, service, task string) (core.TaskRun, error) {
	var run core.TaskRun
	name := runName(meta)
	_, err := c.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		if err := state.CheckTaskName(tx, service, task); err != nil {
			return err
		}
		svc, ok := state.Services.Get(tx, state.ServicesNamed(tx, service)[0])
		if !ok {
			return state.ErrNoService(service)
		}
		rev, ok := state.Revisions.Get(tx, core.RevisionID(svc.Name, svc.Active))
		if !ok || svc.Deleting {
			return core.Errorf(core.CodeConflict, "service %q has no serving revision", service).
				WithObject(core.KindService, service)
		}
		i := slices.IndexFunc(rev.Spec.Tasks, func(t core.TaskSpec) bool { return t.Name == task })
		if i < 0 {
			return core.Errorf(core.CodeNotFound, "the serving revision %d of service %q has no task %q",
				rev.Number, service, task).
				WithObject(core.KindTask, core.TaskID(service, task)).WithHint("`instar task list %s` lists them", service)
		}
		if rev.Spec.Tasks[i].When == core.TaskBeforeStop {
			return core.Errorf(core.CodeInvalid, "task %q runs in each instance of %s when that stops, and at no other time",
				task, service).WithHint("to try it, replace the instances: %s", core.Command("service restart", service))
		}
		if err := admission.CheckTaskOfCopy(tx, service, &rev.Spec, task); err != nil {
			return err
		}
		for _, other := range state.RunsOfTask(tx, state.TaskOwner(tx, service, task), task) {
			if !other.State.Over() {
				return core.Errorf(core.CodeConflict, "task %q of service %q runs already: %s",
					task, service, other.Run).WithObject(core.KindTaskRun, other.ID()).
					WithHint("follow it with `%s`, or end it with `instar task cancel %s %s`",
						core.Command("task logs", "-f", other.Service, task), other.Service, task)
			}
		}
		run = core.TaskRun{
			Format: core.Format, Service: service, Task: task, Run: name, Revision: rev.Number, By: meta.Principal,
			State: core.TaskWaiting, Created: c.Now().UTC().Round(0),
		}
		run.Declare(&rev.Spec.Tasks[i])
		if err := chooseMember(tx, service, &run); err != nil {
			return err
		}
		state.TaskRuns.Put(tx, run.ID(), run)
		return nil
	})
	if err != nil {
		return core.TaskRun{}, err
	}

	// A repeated request may have been answered from the log, so the member is that of the stored run.
	view := c.State.View()
	for _, stored := range state.RunsOfTask(view, service, task) {
		if stored.Run == name {
			service = stored.Service
		}
	}
	return findWithWarnings(view, core.TaskRunID(service, task, name))
}

// CancelTask cancels a run of a task; run empty: the current one.
func (c *Commands) CancelTask(ctx context.Context, meta core.Meta, service, task, run string) (core.TaskRun, error) {
	var id string
	_, err := c.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		id = ""
		if err := state.CheckTaskName(tx, service, task); err != nil {
			return err
		}
		for _, r := range state.RunsOfTask(tx, service, task) {
			if r.Run == run || run == "" && !r.State.Over() {
				id = r.ID()
				break
			}
		}
		r, ok := state.TaskRuns.Get(tx, id)
		switch {
		case !ok && run == "":
			return core.Errorf(core.CodeConflict, "task %q of service %q is not running", task, service).
				WithObject(core.KindTask, core.TaskID(service, task)).
				WithHint("`instar task history %s %s` lists its runs", service, task)
		case !ok:
			return core.Errorf(core.CodeNotFound, "task %q of service %q has no run %q", task, service, run).
				WithObject(core.KindTaskRun, core.TaskRunID(service, task, run)).
				WithHint("`instar task history %s %s` lists its runs", service, task)
		case r.State.Over():
			return core.Errorf(core.CodeConflict, "run %s of task %q has already ended: %s", r.Run, task, r.State).
				WithObject(core.KindTaskRun, id)
		case r.Cancel != "":
			return nil
		}
		r.Cancel = fmt.Sprintf("cancelled by %s", meta.Principal)
		if meta.Reason != "" {
			r.Cancel += ": " + meta.Reason
		}
		state.TaskRuns.Put(tx, id, r)
		return nil
	})
	if err != nil {
		return core.TaskRun{}, err
	}
	return state.TaskRuns.Find(c.State.View(), id)
}

// maxSession is the maximum duration of a session.
const maxSession = 24 * time.Hour

// OpenSession creates an instance of the active revision for an interactive session with a command, and returns its
// run.
func (c *Commands) OpenSession(
	ctx context.Context, meta core.Meta, service string, session core.Session,
) (core.TaskRun, error) {
	name, command := planning.RandomText(), session.Command
	_, err := c.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		svc, ok := state.Services.Get(tx, service)
		if !ok {
			return state.ErrNoService(service)
		}
		rev, ok := state.Revisions.Get(tx, core.RevisionID(service, svc.Active))
		switch {
		case !ok || svc.Deleting:
			return core.Errorf(core.CodeConflict, "service %q has no serving revision", service).
				WithObject(core.KindService, service)
		case len(command) == 0 || command[0] == "":
			return core.Errorf(core.CodeInvalid, "a session needs a command").WithHint("instar run %s -- sh", service)
		case !admission.DriverCan(tx, rev.Spec.Compute.Driver, sdk.CapTerminal) ||
			!admission.DriverCan(tx, rev.Spec.Compute.Driver, sdk.CapCommand):
			return core.Errorf(core.CodeUnsupported, "the compute driver %s of service %q does not support terminals",
				rev.Spec.Compute.Driver, service).
				WithObject(core.KindService, service)
		}
		if err := admission.CheckTaskOfCopy(tx, service, &rev.Spec, core.SessionTask); err != nil {
			return err
		}
		run := core.TaskRun{
			Format: core.Format, Service: service, Task: core.SessionTask, Run: name, Revision: rev.Number,
			By: meta.Principal, Terminal: true,
			Command: command, Timeout: core.Duration(maxSession), State: core.TaskWaiting, Created: c.Now().UTC().Round(0),
		}
		run.Pipes = session.Pipes && state.HasLevel(tx, core.LevelOutcomes) &&
			admission.DriverCan(tx, rev.Spec.Compute.Driver, sdk.CapPipes)
		if session.Volumes {
			if err := reserveVolumes(tx, &svc, &run); err != nil {
				return err
			}
		}
		state.TaskRuns.Put(tx, run.ID(), run)
		return nil
	})
	if err != nil {
		return core.TaskRun{}, err
	}
	return findWithWarnings(c.State.View(), core.TaskRunID(service, core.SessionTask, name))
}

// PauseTask stops the schedule of a task until ResumeTask. It cancels scheduled runs that have not begun; one that has
// begun continues.
func (c *Commands) PauseTask(ctx context.Context, meta core.Meta, service, task string) (core.Task, error) {
	return c.updateTask(ctx, meta, service, task, func(tx *state.Tx, t *core.Task) error {
		if t.Paused != nil {
			return nil
		}
		if err := checkScheduled(tx, t.Service, task); err != nil {
			return err
		}
		if err := state.CheckLevel(tx, "pausing a task", core.LevelGuards); err != nil {
			return err
		}
		t.Paused = &core.TaskPause{By: meta.Principal, Since: c.Now().UTC().Round(0), Reason: meta.Reason}
		state.Tasks.Put(tx, core.TaskID(t.Service, task), *t)
		for _, run := range state.RunsOfTask(tx, service, task) {
			if !run.Due.IsZero() && !run.State.Over() && len(run.Attempts) == 0 && run.Cancel == "" {
				run.Cancel = "paused by " + meta.Principal
				state.TaskRuns.Put(tx, run.ID(), run)
			}
		}
		return nil
	})
}

// ResumeTask continues the schedule of a paused task with its next time. The runs of the pause are neither made up nor
// counted as missed.
func (c *Commands) ResumeTask(ctx context.Context, meta core.Meta, service, task string) (core.Task, error) {
	return c.updateTask(ctx, meta, service, task, func(tx *state.Tx, t *core.Task) error {
		if t.Paused == nil {
			return checkScheduled(tx, t.Service, task)
		}
		t.Paused = nil
		if now := c.Now().UTC().Round(0); now.After(t.Handled) {
			t.Handled = now
		}
		state.Tasks.Put(tx, core.TaskID(t.Service, task), *t)
		return nil
	})
}

// updateTask calls change with the object of a task, or a new one, and returns the result.
func (c *Commands) updateTask(
	ctx context.Context, meta core.Meta, service, task string, change func(*state.Tx, *core.Task) error,
) (t core.Task, err error) {
	_, err = c.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		if err := state.CheckTaskName(tx, service, task); err != nil {
			return err
		}
		if owner := state.TaskOwner(tx, service, task); owner != service {
			return core.Errorf(core.CodeInvalid, "task %q has one schedule for all members of %s", task, owner).
				WithHint("name %s instead of %s", owner, service)
		}

		home := state.TaskHome(tx, service, task)
		if svc, exists := state.Services.Get(tx, home); !exists || svc.Deleting {
			return state.ErrNoService(service)
		}
		t, _ = state.Tasks.Get(tx, core.TaskID(home, task))
		t.Format, t.Service, t.Name = core.Format, home, task
		return change(tx, &t)
	})
	t.Service = service
	return t, err
}

// checkScheduled refuses a task that has a schedule neither in the active nor in the desired revision.
func checkScheduled(r state.Reader, service, task string) error {
	svc, _ := state.Services.Get(r, service)
	id := core.TaskID(service, task)
	refusal := core.Errorf(core.CodeNotFound, "service %q has no task %q", service, task).
		WithHint("`instar task list %s` lists them", service)
	for _, number := range []int{svc.Active, svc.Revision} {
		rev, _ := state.Revisions.Get(r, core.RevisionID(service, number))
		switch i := slices.IndexFunc(rev.Spec.Tasks, func(t core.TaskSpec) bool { return t.Name == task }); {
		case i < 0:
		case rev.Spec.Tasks[i].Schedule != "":
			return nil
		default:
			refusal = core.Errorf(core.CodeInvalid, "task %q of service %q has no schedule: it runs %s",
				task, service, rev.Spec.Tasks[i].Text()).
				WithHint("only schedules can be paused; to end a run: instar task cancel %s %s", service, task)
		}
	}
	return refusal.WithObject(core.KindTask, id)
}
