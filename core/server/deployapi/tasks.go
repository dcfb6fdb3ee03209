package deployapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/crontab"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// TaskCommands are the commands on tasks and sessions.
type TaskCommands interface {
	RunTask(ctx context.Context, meta core.Meta, service, task string) (core.TaskRun, error)
	// CancelTask cancels a run; run empty: the current one.
	CancelTask(ctx context.Context, meta core.Meta, service, task, run string) (core.TaskRun, error)
	PauseTask(ctx context.Context, meta core.Meta, service, task string) (core.Task, error)
	ResumeTask(ctx context.Context, meta core.Meta, service, task string) (core.Task, error)
	// OpenExec stores a command for a serving instance. The client is connected to the node via.
	OpenExec(ctx context.Context, meta core.Meta, service, via string, exec core.Exec) (core.TaskRun, error)
	// OpenForward is OpenExec for a forwarded port.
	OpenForward(ctx context.Context, meta core.Meta, service, via, port string) (core.TaskRun, error)
	// OpenSession creates an instance for an interactive session with a command.
	OpenSession(ctx context.Context, meta core.Meta, service string, session core.Session) (core.TaskRun, error)
}

// Tasks has the operations on tasks and their runs.
type Tasks struct {
	State    *state.State
	Commands TaskCommands
	Output   Output
	Now      func() time.Time
}

// latestRun is the name for the newest run of a task.
const latestRun = "latest"

// TaskInput names a task.
type TaskInput struct {
	route.ServiceInput
	Task string `path:"task" maxLength:"63"`
}

// TaskRunInput names a run of a task.
type TaskRunInput struct {
	TaskInput
	Run string `path:"run" maxLength:"63" doc:"The run's name, or latest"`
}

type listTasksInput struct {
	route.ListInput
	Service string `query:"service" maxLength:"63"`
}

type listTaskRunsInput struct {
	route.ListInput
	Service string `query:"service" maxLength:"63"`
	Task    string `query:"task" maxLength:"63"`
}

type taskLogsInput struct {
	TaskRunInput
	Follow bool `query:"follow" doc:"Continue until the run has ended"`
}

type changeTaskInput struct {
	route.WriteInput
	TaskInput
}

type cancelRunInput struct {
	route.WriteInput
	TaskRunInput
}

// Routes returns the operations.
func (h Tasks) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-tasks", Path: "GET /v1/tasks",
			Summary: "Tasks of services, with their last run",
			Roles:   route.Everyone, Scope: route.EachItem, Shows: []core.Kind{core.KindTask}, Ensembles: true,
		}, h.listTasks),
		route.JSON(route.Operation{
			ID: "list-task-runs", Path: "GET /v1/task-runs",
			Summary: "Stored runs of tasks",
			Roles:   route.Everyone, Scope: route.EachItem, Shows: []core.Kind{core.KindTaskRun}, Ensembles: true,
		}, h.listTaskRuns),
		route.JSON(route.Operation{
			ID: "show-task-run", Path: "GET /v1/services/{service}/tasks/{task}/runs/{run}",
			Summary: "One run of a task",
			Roles:   route.Everyone, Scope: route.PathService, Ensembles: true,
		}, h.taskRun),
		route.Stream(route.Operation{
			ID: "task-logs", Path: "GET /v1/services/{service}/tasks/{task}/runs/{run}/logs",
			Summary: "Output of a run, one JSON object (LogLine) a line",
			Roles:   route.OutputReaders, Scope: route.PathService, Ensembles: true,
		}, h.logs),
		route.Write(route.Operation{
			ID: "run-task", Path: "POST /v1/services/{service}/tasks/{task}/runs",
			Summary: "Run a task now",
			Roles:   route.Deployers, Scope: route.PathService, Ensembles: true, Verb: core.VerbTaskRun,
		}, func(ctx context.Context, meta core.Meta, in *changeTaskInput) (core.TaskRun, error) {
			return h.Commands.RunTask(ctx, meta, in.Service, in.Task)
		}),
		route.Write(route.Operation{
			ID: "cancel-task-run", Path: "POST /v1/services/{service}/tasks/{task}/runs/{run}/cancel",
			Summary: "Cancel a run of a task",
			Roles:   route.Deployers, Scope: route.PathService, Ensembles: true, Verb: core.VerbTaskCancel,
			DuringRecovery: true,
		}, h.cancel),
		route.Write(route.Operation{
			ID: "pause-task", Path: "POST /v1/services/{service}/tasks/{task}/pause",
			Summary: "Pause the schedule of a task",
			Roles:   route.Deployers, Scope: route.PathService, Ensembles: true, Verb: core.VerbTaskPause,
		}, func(ctx context.Context, meta core.Meta, in *changeTaskInput) (core.Task, error) {
			return h.Commands.PauseTask(ctx, meta, in.Service, in.Task)
		}),
		route.Write(route.Operation{
			ID: "resume-task", Path: "POST /v1/services/{service}/tasks/{task}/resume",
			Summary: "Resume the schedule of a task",
			Roles:   route.Deployers, Scope: route.PathService, Ensembles: true, Verb: core.VerbTaskResume,
		}, func(ctx context.Context, meta core.Meta, in *changeTaskInput) (core.Task, error) {
			return h.Commands.ResumeTask(ctx, meta, in.Service, in.Task)
		}),
	}
}

func (h Tasks) cancel(ctx context.Context, meta core.Meta, in *cancelRunInput) (core.TaskRun, error) {
	run := in.Run
	if run == latestRun {
		run = ""
	}
	return h.Commands.CancelTask(ctx, meta, in.Service, in.Task, run)
}

func (h Tasks) listTasks(ctx context.Context, in *listTasksInput) (core.Page[core.TaskView], error) {
	v := h.State.View()
	all := func(yield func(string, core.TaskView) bool) {
		for name, svc := range state.Services.All(v) {
			if svc.Deleting || !state.IsNamed(v, name, in.Service) {
				continue
			}
			number := svc.Active
			if number == 0 {
				number = svc.Revision
			}
			rev, _ := state.Revisions.Get(v, core.RevisionID(name, number))
			for _, declared := range sortedTasks(&rev.Spec) {
				isListedElsewhere := in.Service == name || state.TaskHome(v, name, declared.Name) != name
				if declared.On != "" && isListedElsewhere {
					continue
				}
				if !yield(core.TaskID(name, declared.Name), h.taskView(v, &rev, declared)) {
					return
				}
			}
		}
	}
	return route.Page(ctx, in.ListInput, v.Seq(), all), nil
}

func (h Tasks) taskView(v *state.View, rev *core.Revision, declared core.TaskSpec) core.TaskView {
	out := core.TaskView{Service: state.TaskOwner(v, rev.Service, declared.Name), Revision: rev.Number, Spec: declared}
	if t, ok := state.Tasks.Get(v, core.TaskID(rev.Service, declared.Name)); ok {
		t.Service, out.Task = out.Service, &t
	}
	if run, ok := findRun(v, out.Service, declared.Name, latestRun); ok {
		out.Last = &run
	}
	if declared.Schedule != "" && (out.Task == nil || out.Task.Paused == nil) {
		if schedule, err := crontab.ParseSchedule(declared.Schedule, declared.Zone); err == nil {
			out.Next = schedule.Next(h.Now())
		}
	}
	return out
}

func findRun(v *state.View, service, task, name string) (newest core.TaskRun, ok bool) {
	for _, run := range state.RunsOfTask(v, service, task) {
		if run.Run == name || name == latestRun {
			newest, ok = run, true
		}
	}
	return newest, ok
}

func (h Tasks) listTaskRuns(ctx context.Context, in *listTaskRunsInput) (core.Page[core.TaskRun], error) {
	v := h.State.View()
	all := state.OfNamed(v, state.TaskRuns, in.Service)
	keep := func(r core.TaskRun) bool { return in.Task == "" || in.Task == r.Task }
	return route.Page(ctx, in.ListInput, v.Seq(), route.Filter(all, keep)), nil
}

func (h Tasks) taskRun(_ context.Context, in *TaskRunInput) (core.TaskRun, error) {
	v := h.State.View()
	if err := state.CheckTaskName(v, in.Service, in.Task); err != nil {
		return core.TaskRun{}, err
	}
	run, ok := findRun(v, in.Service, in.Task, in.Run)
	if !ok {
		what := "has no run " + in.Run
		if in.Run == latestRun {
			what = "has not run yet"
		}
		return run, core.Errorf(core.CodeNotFound, "task %q of service %q %s", in.Task, in.Service, what).
			WithObject(core.KindTaskRun, core.TaskRunID(in.Service, in.Task, in.Run)).
			WithHint("`instar task list` shows the tasks, `instar task history` their runs")
	}
	return run, nil
}

func sortedTasks(s *core.Spec) []core.TaskSpec {
	return slices.SortedFunc(slices.Values(s.Tasks), func(a, b core.TaskSpec) int { return cmp.Compare(a.Name, b.Name) })
}

func (h Tasks) logs(ctx context.Context, in *taskLogsInput) (*huma.StreamResponse, error) {
	run, err := h.taskRun(ctx, &in.TaskRunInput)
	if err != nil {
		return nil, err
	}
	return route.Lines(func(ctx context.Context, line func(core.LogLine) error) error {
		o := taskOutput{state: h.State, output: h.Output, id: run.ID(), line: line}
		return o.write(ctx, in.Follow)
	}), nil
}

// taskOutput reads the output of a run, through all of its attempts. A driver's stream does not end with the command,
// but when the instance is destroyed. So the end of an attempt is taken from the state, and the remaining lines are
// read then.
type taskOutput struct {
	state  *state.State
	output Output
	id     string
	line   func(core.LogLine) error

	instance string // of the current attempt
	sent     int    // lines of the current attempt
}

func (o *taskOutput) write(ctx context.Context, follow bool) error {
	watch := o.state.Watch()
	defer watch.Stop()
	for {
		run, err := state.TaskRuns.Find(o.state.View(), o.id)
		if err != nil {
			return err
		}
		a := run.Attempt()
		if a != nil && a.Instance != o.instance {
			o.instance, o.sent = a.Instance, 0
		}
		if !follow || run.State.Over() {
			return o.writeRest(ctx, a)
		}
		if a != nil && a.Result == nil && !a.Running.IsZero() {
			if err := o.follow(ctx); err != nil {
				return err
			}
		}
		select {
		case <-watch.Changed():
			watch.Take()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// follow writes lines until the attempt ends.
func (o *taskOutput) follow(ctx context.Context) error {
	following, end := context.WithCancel(ctx)
	defer end()
	go func() {
		defer end()
		watch := o.state.Watch()
		defer watch.Stop()
		for {
			run, _ := state.TaskRuns.Get(o.state.View(), o.id)
			if a := run.Attempt(); a == nil || a.Instance != o.instance || a.Result != nil {
				return
			}
			select {
			case <-watch.Changed():
				watch.Take()
			case <-following.Done():
				return
			}
		}
	}()
	skip := o.sent
	err := o.output.Logs(following, o.instance, true, 0, func(line core.LogLine) error { return o.writeLine(&skip, line) })
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if following.Err() != nil {
		skip = o.sent // the attempt has ended, and may have more lines
		err = o.output.Logs(ctx, o.instance, false, 0, func(line core.LogLine) error { return o.writeLine(&skip, line) })
		if core.IsNotFound(err) {
			err = nil
		}
	}
	return err
}

// writeLine writes a line, or skips one that was written before.
func (o *taskOutput) writeLine(skip *int, line core.LogLine) error {
	if *skip > 0 {
		*skip--
		return nil
	}
	o.sent++
	return o.line(line)
}

// writeRest writes the remaining lines of an attempt. If its instance is gone, the result still has the last lines.
func (o *taskOutput) writeRest(ctx context.Context, a *core.TaskAttempt) error {
	if a == nil {
		return nil
	}
	if _, exists := state.Instances.Get(o.state.View(), a.Instance); exists {
		skip := o.sent
		err := o.output.Logs(ctx, a.Instance, false, 0, func(line core.LogLine) error { return o.writeLine(&skip, line) })
		if err == nil || a.Result == nil || o.sent > 0 {
			return err
		}
	}
	if a.Result == nil || o.sent > 0 {
		return nil
	}
	for _, text := range a.Result.Logs {
		if err := o.line(core.LogLine{Stream: "stdout", Text: text}); err != nil {
			return err
		}
	}
	return nil
}
