package deploy

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// tasksOf lists the tasks that a rollout to a revision runs, with their moments.
func tasksOf(s *core.Spec) (out []string) {
	for _, when := range []core.TaskMoment{core.TaskBeforeStart, core.TaskBeforeSwitch, core.TaskAfterSwitch} {
		for i := range s.Tasks {
			if t := &s.Tasks[i]; t.When == when {
				out = append(out, t.Name+" "+when.Text())
			}
		}
	}
	return out
}

// checkTasks refuses tasks with a command if the compute driver cannot run other commands than that of the instances.
func checkTasks(r state.Reader, p *proposal) error {
	for s := range p.changes {
		i := slices.IndexFunc(s.spec.Tasks, func(t core.TaskSpec) bool { return len(t.Command) > 0 })
		if i < 0 || s.action == core.ActionScale || driverCan(r, s.spec.Compute.Driver, sdk.CapCommand) {
			continue
		}
		return core.Errorf(core.CodeUnsupported, "service %q: the compute driver %s cannot run task %s: it runs only the configured command",
			s.name, s.spec.Compute.Driver, s.spec.Tasks[i].Name).WithObject(core.KindService, s.name).
			WithHint("use a driver with the capability %q on every node; `instar driver list` shows the capabilities", sdk.CapCommand)
	}
	return nil
}

// driverCan reports whether a compute driver has a capability, on every node that has it.
func driverCan(r state.Reader, driver string, capability sdk.Capability) bool {
	for _, d := range state.Drivers.All(r) {
		if d.Kind == core.DriverCompute && d.Name == driver && !slices.Contains(d.Capabilities, string(capability)) {
			return false
		}
	}
	return true
}

// RunTask runs a task of the active revision now, and returns the run.
func (e *Engine) RunTask(ctx context.Context, meta core.Meta, service, task string) (core.TaskRun, error) {
	var run core.TaskRun
	name := planning.RandomText()
	if meta.RequestID != "" { // the same request names the same run
		sum := sha256.Sum256([]byte(meta.RequestID))
		name = hex.EncodeToString(sum[:5])
	}
	_, err := e.Update(ctx, meta, func(tx *state.Tx) error {
		svc, ok := state.Services.Get(tx, service)
		if !ok {
			return ErrNoService(service)
		}
		rev, ok := state.Revisions.Get(tx, core.RevisionID(service, svc.Active))
		if !ok || svc.Deleting {
			return core.Errorf(core.CodeConflict, "service %q has no serving revision", service).WithObject(core.KindService, service)
		}
		i := slices.IndexFunc(rev.Spec.Tasks, func(t core.TaskSpec) bool { return t.Name == task })
		if i < 0 {
			return core.Errorf(core.CodeNotFound, "the serving revision %d of service %q has no task %q", rev.Number, service, task).
				WithObject(core.KindTask, core.TaskID(service, task)).WithHint("`instar task list %s` lists them", service)
		}
		if err := checkTaskOfCopy(tx, service, &rev.Spec, task); err != nil {
			return err
		}
		for _, other := range state.TaskRuns.By(tx, state.ByService, service) {
			if other.Task == task && !other.State.Over() {
				return core.Errorf(core.CodeConflict, "task %q of service %q runs already: %s", task, service, other.Run).WithObject(core.KindTaskRun, other.ID()).
					WithHint("follow it with `instar task logs -f %s %s`, or end it with `instar task cancel %s %s`", service, task, service, task)
			}
		}
		run = core.TaskRun{
			Format: core.Format, Service: service, Task: task, Run: name, Revision: rev.Number, By: meta.Principal,
			State: core.TaskWaiting, Created: e.now().UTC().Round(0),
		}
		run.Declare(&rev.Spec.Tasks[i])
		state.TaskRuns.Put(tx, run.ID(), run)
		return nil
	})
	if err != nil {
		return core.TaskRun{}, err
	}
	return state.TaskRuns.Find(e.state.View(), core.TaskRunID(service, task, name))
}

// CancelTask cancels a run of a task; run empty: the current one.
func (e *Engine) CancelTask(ctx context.Context, meta core.Meta, service, task, run string) (core.TaskRun, error) {
	var id string
	_, err := e.UpdateDuringRecovery(ctx, meta, func(tx *state.Tx) error {
		id = ""
		for other, r := range state.TaskRuns.By(tx, state.ByService, service) {
			if r.Task == task && (r.Run == run || run == "" && !r.State.Over()) {
				id = other
				break
			}
		}
		r, ok := state.TaskRuns.Get(tx, id)
		switch {
		case !ok && run == "":
			return core.Errorf(core.CodeConflict, "task %q of service %q is not running", task, service).WithObject(core.KindTask, core.TaskID(service, task)).
				WithHint("`instar task history %s %s` lists its runs", service, task)
		case !ok:
			return core.Errorf(core.CodeNotFound, "task %q of service %q has no run %q", task, service, run).WithObject(core.KindTaskRun, core.TaskRunID(service, task, run)).
				WithHint("`instar task history %s %s` lists its runs", service, task)
		case r.State.Over():
			return core.Errorf(core.CodeConflict, "run %s of task %q has already ended: %s", r.Run, task, r.State).WithObject(core.KindTaskRun, id)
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
	return state.TaskRuns.Find(e.state.View(), id)
}

// maxSession is the maximum duration of a session.
const maxSession = 24 * time.Hour

// OpenSession creates an instance of the active revision for an interactive session with a command, and returns its run.
func (e *Engine) OpenSession(ctx context.Context, meta core.Meta, service string, command []string) (core.TaskRun, error) {
	name := planning.RandomText()
	_, err := e.Update(ctx, meta, func(tx *state.Tx) error {
		svc, ok := state.Services.Get(tx, service)
		if !ok {
			return ErrNoService(service)
		}
		rev, ok := state.Revisions.Get(tx, core.RevisionID(service, svc.Active))
		switch {
		case !ok || svc.Deleting:
			return core.Errorf(core.CodeConflict, "service %q has no serving revision", service).WithObject(core.KindService, service)
		case len(command) == 0 || command[0] == "":
			return core.Errorf(core.CodeInvalid, "a session needs a command").WithHint("instar run %s -- sh", service)
		case !driverCan(tx, rev.Spec.Compute.Driver, sdk.CapTerminal) || !driverCan(tx, rev.Spec.Compute.Driver, sdk.CapCommand):
			return core.Errorf(core.CodeUnsupported, "the compute driver %s of service %q does not support terminals", rev.Spec.Compute.Driver, service).
				WithObject(core.KindService, service)
		}
		if err := checkTaskOfCopy(tx, service, &rev.Spec, core.SessionTask); err != nil {
			return err
		}
		run := core.TaskRun{
			Format: core.Format, Service: service, Task: core.SessionTask, Run: name, Revision: rev.Number, By: meta.Principal, Terminal: true,
			Command: command, Timeout: core.Duration(maxSession), State: core.TaskWaiting, Created: e.now().UTC().Round(0),
		}
		state.TaskRuns.Put(tx, run.ID(), run)
		return nil
	})
	if err != nil {
		return core.TaskRun{}, err
	}
	return state.TaskRuns.Find(e.state.View(), core.TaskRunID(service, core.SessionTask, name))
}
