package server

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/calendar"
	"github.com/instarhq/instar/core/state"
)

// Tasks has the commands on tasks and sessions.
type Tasks interface {
	RunTask(ctx context.Context, meta core.Meta, service, task string) (core.TaskRun, error)
	// CancelTask cancels a run; run empty: the current one.
	CancelTask(ctx context.Context, meta core.Meta, service, task, run string) (core.TaskRun, error)
	PauseTask(ctx context.Context, meta core.Meta, service, task string) (core.Task, error)
	ResumeTask(ctx context.Context, meta core.Meta, service, task string) (core.Task, error)
	// OpenSession creates an instance for an interactive session with a command.
	OpenSession(ctx context.Context, meta core.Meta, service string, command []string) (core.TaskRun, error)
}

// latestRun is the name for the newest run of a task.
const latestRun = "latest"

// TaskInput names a task.
type TaskInput struct {
	ServiceInput
	Task string `path:"task" maxLength:"63"`
}

// TaskRunInput names a run of a task.
type TaskRunInput struct {
	TaskInput
	Run string `path:"run" maxLength:"63" doc:"The run's name, or latest"`
}

type listTasksInput struct {
	ListInput
	Service string `query:"service" maxLength:"63"`
}

type listTaskRunsInput struct {
	ListInput
	Service string `query:"service" maxLength:"63"`
	Task    string `query:"task" maxLength:"63"`
}

type taskLogsInput struct {
	TaskRunInput
	Follow bool `query:"follow" doc:"Continue until the run has ended"`
}

type changeTaskInput struct {
	WriteInput
	TaskInput
}

const (
	taskPath     = "/v1/services/{service}/tasks/{task}"
	taskRunsPath = taskPath + "/runs"
)

func (s *server) registerTasks(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/tasks", "list-tasks", "Tasks of services, with their last run"), s.listTasks)
	huma.Register(api, op(http.MethodGet, "/v1/task-runs", "list-task-runs", "Stored runs of tasks"), s.listTaskRuns)
	huma.Register(api, op(http.MethodGet, taskRunsPath+"/{run}", "show-task-run", "One run of a task"),
		func(ctx context.Context, in *TaskRunInput) (*output[core.TaskRun], error) {
			run, err := s.taskRun(in)
			return s.taskAnswer(ctx, run, err)
		})
	huma.Register(api, op(http.MethodPost, taskRunsPath, "run-task", "Run a task now"),
		func(ctx context.Context, in *struct {
			WriteInput
			TaskInput
		},
		) (*output[core.TaskRun], error) {
			run, err := s.Operations.RunTask(ctx, s.meta(ctx, in.WriteInput, "task.run"), in.Service, in.Task)
			return s.taskAnswer(ctx, run, err)
		})
	huma.Register(api, op(http.MethodPost, taskRunsPath+"/{run}/cancel", "cancel-task-run", "Cancel a run of a task"),
		func(ctx context.Context, in *struct {
			WriteInput
			TaskRunInput
		},
		) (*output[core.TaskRun], error) {
			name := in.Run
			if name == latestRun {
				name = ""
			}
			run, err := s.Operations.CancelTask(ctx, s.meta(ctx, in.WriteInput, "task.cancel"), in.Service, in.Task, name)
			return s.taskAnswer(ctx, run, err)
		})
	huma.Register(api, op(http.MethodGet, taskRunsPath+"/{run}/logs", "task-logs", "Output of a run, one JSON object (LogLine) a line"), s.taskLogs)
	huma.Register(api, op(http.MethodPost, taskPath+"/pause", "pause-task", "Pause the schedule of a task"),
		func(ctx context.Context, in *changeTaskInput) (*output[core.Task], error) {
			t, err := s.Operations.PauseTask(ctx, s.meta(ctx, in.WriteInput, "task.pause"), in.Service, in.Task)
			return &output[core.Task]{Body: t}, s.problem(ctx, err)
		})
	huma.Register(api, op(http.MethodPost, taskPath+"/resume", "resume-task", "Resume the schedule of a task"),
		func(ctx context.Context, in *changeTaskInput) (*output[core.Task], error) {
			t, err := s.Operations.ResumeTask(ctx, s.meta(ctx, in.WriteInput, "task.resume"), in.Service, in.Task)
			return &output[core.Task]{Body: t}, s.problem(ctx, err)
		})
}

// taskRisks returns a risk for each paused task, because nothing else ends a pause.
func taskRisks(v *state.View) (out []core.Risk) {
	for _, t := range state.Tasks.All(v) {
		if t.Paused != nil {
			out = append(out, risk(core.SeverityWarning, "instar task resume "+t.Service+" "+t.Name,
				"service %s: task %s is paused since %s", t.Service, t.Name, t.Paused.Since.Format("2006-01-02 15:04 MST")))
		}
	}
	return out
}

func (s *server) taskAnswer(ctx context.Context, run core.TaskRun, err error) (*output[core.TaskRun], error) {
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	return &output[core.TaskRun]{Body: run}, nil
}

func (s *server) listTasks(_ context.Context, in *listTasksInput) (*pageOutput[core.TaskView], error) {
	v := s.State.View()
	all := func(yield func(string, core.TaskView) bool) {
		for name, svc := range state.Services.All(v) {
			if svc.Deleting || in.Service != "" && in.Service != name {
				continue
			}
			number := svc.Active
			if number == 0 {
				number = svc.Revision
			}
			rev, _ := state.Revisions.Get(v, core.RevisionID(name, number))
			for _, declared := range sortedTasks(&rev.Spec) {
				if !yield(core.TaskID(name, declared.Name), s.taskView(v, &rev, declared)) {
					return
				}
			}
		}
	}
	return page(in.ListInput, v.Seq(), all), nil
}

func (s *server) taskView(v *state.View, rev *core.Revision, declared core.TaskSpec) core.TaskView {
	out := core.TaskView{Service: rev.Service, Revision: rev.Number, Spec: declared}
	if t, ok := state.Tasks.Get(v, core.TaskID(rev.Service, declared.Name)); ok {
		out.Task = &t
	}
	if run, ok := newestRun(v, rev.Service, declared.Name); ok {
		out.Last = &run
	}
	if declared.Schedule != "" && (out.Task == nil || out.Task.Paused == nil) {
		if schedule, err := calendar.ParseSchedule(declared.Schedule, declared.Zone); err == nil {
			out.Next = schedule.Next(s.Now())
		}
	}
	return out
}

func newestRun(v *state.View, service, name string) (newest core.TaskRun, ok bool) {
	for _, run := range state.TaskRuns.By(v, state.ByService, service) {
		if run.Task == name && (!ok || !run.Created.Before(newest.Created)) {
			newest, ok = run, true
		}
	}
	return newest, ok
}

func (s *server) listTaskRuns(_ context.Context, in *listTaskRunsInput) (*pageOutput[core.TaskRun], error) {
	v := s.State.View()
	all := state.TaskRuns.All(v)
	if in.Service != "" {
		all = state.TaskRuns.By(v, state.ByService, in.Service)
	}
	keep := func(r core.TaskRun) bool { return in.Task == "" || in.Task == r.Task }
	return page(in.ListInput, v.Seq(), mapTable(all, keep, func(_ string, r core.TaskRun) core.TaskRun { return r })), nil
}

func (s *server) taskRun(in *TaskRunInput) (core.TaskRun, error) {
	v := s.State.View()
	run, ok := state.TaskRuns.Get(v, core.TaskRunID(in.Service, in.Task, in.Run))
	if in.Run == latestRun {
		run, ok = newestRun(v, in.Service, in.Task)
	}
	if !ok {
		what := "has no run " + in.Run
		if in.Run == latestRun {
			what = "has not run yet"
		}
		return run, core.Errorf(core.CodeNotFound, "task %q of service %q %s", in.Task, in.Service, what).
			WithObject(core.KindTaskRun, core.TaskRunID(in.Service, in.Task, in.Run)).WithHint("`instar task list` shows the tasks, `instar task history` their runs")
	}
	return run, nil
}

// taskLogs streams the output of a run.
func (s *server) taskLogs(ctx context.Context, in *taskLogsInput) (*huma.StreamResponse, error) {
	run, err := s.taskRun(&in.TaskRunInput)
	if err == nil && s.Logs == nil {
		err = core.Errorf(core.CodeUnavailable, "this node has no instances")
	}
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	return &huma.StreamResponse{Body: func(hctx huma.Context) {
		w := &lineWriter{ctx: hctx}
		o := taskOutput{server: s, id: run.ID(), line: w.line}
		w.finish(s, endedBy(hctx.Context(), o.write(hctx.Context(), in.Follow)))
	}}, nil
}

func sortedTasks(s *core.Spec) []core.TaskSpec {
	return slices.SortedFunc(slices.Values(s.Tasks), func(a, b core.TaskSpec) int { return cmp.Compare(a.Name, b.Name) })
}

// taskOutput reads the output of a run, through all of its attempts. A driver's stream does not end with the command, but when the instance is
// destroyed. So the end of an attempt is taken from the state, and the remaining lines are read then.
type taskOutput struct {
	*server
	id   string
	line func(core.LogLine) error

	instance string // of the current attempt
	sent     int    // lines of the current attempt
}

func (o *taskOutput) write(ctx context.Context, follow bool) error {
	watch := o.State.Watch()
	defer watch.Stop()
	for {
		run, err := state.TaskRuns.Find(o.State.View(), o.id)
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
		watch := o.State.Watch()
		defer watch.Stop()
		for {
			run, _ := state.TaskRuns.Get(o.State.View(), o.id)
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
	err := o.Logs.Logs(following, o.instance, true, 0, func(line core.LogLine) error { return o.writeLine(&skip, line) })
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if following.Err() != nil {
		skip = o.sent // the attempt has ended, and may have more lines
		err = o.Logs.Logs(ctx, o.instance, false, 0, func(line core.LogLine) error { return o.writeLine(&skip, line) })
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
	if _, exists := state.Instances.Get(o.State.View(), a.Instance); exists {
		skip := o.sent
		err := o.Logs.Logs(ctx, a.Instance, false, 0, func(line core.LogLine) error { return o.writeLine(&skip, line) })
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
