package task

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) taskCommand() *cli.Command {
	reason := ui.ReasonFlag()
	return &cli.Command{
		Name:  "task",
		Usage: "tasks of services, such as migrations and nightly jobs: list, run, history, logs, cancel, pause, resume",
		Subcommands: []*cli.Command{
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list tasks, with their next and last run", ArgsUsage: "[SERVICE]",
				Description: "Example:\n  instar task list shop", Action: connect.Action(u.taskList),
			},
			{
				Name: "run", Usage: "run a task now, and wait until it ends", ArgsUsage: "SERVICE TASK",
				Description: "It runs with the artifact and settings of the serving revision. The exit code is 1 if the " +
					"task fails.\n\nExample:\n  instar task run shop migrate",
				Flags:  []cli.Flag{&cli.BoolFlag{Name: "detach", Usage: "do not wait until it ends"}, reason},
				Action: oneTask(2, u.taskRun),
			},
			{
				Name: "history", Usage: "list the latest runs; the audit log has all", ArgsUsage: "[SERVICE [TASK]]",
				Description: "Example:\n  instar task history shop migrate", Action: connect.Action(u.taskHistory),
			},
			{
				Name: "logs", Usage: "show the output of a run, by default of the latest one", ArgsUsage: "SERVICE TASK [RUN]",
				Description: "The last three runs have their full output, older ones only the last lines.\n\nExample:\n" +
					"  instar task logs shop migrate -f",
				Flags: []cli.Flag{
					&cli.BoolFlag{Name: "f", Aliases: []string{"follow"}, Usage: "keep printing until the run ends"},
				}, Action: oneTask(3, u.taskLogs),
			},
			{
				Name: "cancel", Usage: "cancel a run, by default the current one", ArgsUsage: "SERVICE TASK [RUN]",
				Description: "The run gets a signal to stop, and is killed after the grace period of the service.\n\n" +
					"Example:\n  instar task cancel shop migrate -reason \"wrong database\"",
				Flags: append(follow.WaitFlags("the run has ended"), reason), Action: oneTask(3, u.taskCancel),
			},
			{
				Name: "pause", Usage: "pause the schedule of a task, by default of all tasks of the service",
				ArgsUsage: "SERVICE [TASK]",
				Description: "A run that has begun continues, and `instar task run` still works.\n\nExample:\n" +
					"  instar task pause shop -reason maintenance",
				Flags: []cli.Flag{reason}, Action: u.changeSchedules((*client.Client).PauseTask),
			},
			{
				Name: "resume", Usage: "resume the schedule of a task, by default of all tasks of the service",
				ArgsUsage: "SERVICE [TASK]",
				Description: "The task runs at its next time. The runs of the pause are not made up.\n\nExample:\n" +
					"  instar task resume shop",
				Flags: []cli.Flag{reason}, Action: u.changeSchedules((*client.Client).ResumeTask),
			},
		},
	}
}

func (u commands) taskList(c *cli.Context, api *client.Client) error {
	if c.NArg() > 1 {
		return ui.Usage("expected at most one service")
	}
	items, err := connect.All(c.Context, api.Tasks, client.List{Service: c.Args().First()})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		t := table.New("SERVICE", "TASK", "RUNS", "NEXT", "LAST", "FAILED", "MISSED")
		for i := range items {
			v := &items[i]
			next, last, failed, missed := "", "not yet", 0, 0
			if !v.Next.IsZero() {
				next = table.Clock(v.Next)
			}
			if v.Last != nil {
				last = u.runState(v.Last)
			}
			if v.Task != nil {
				failed, missed = v.Task.Failed, v.Task.Missed
			}
			if isPaused(v) {
				next = u.Style.Warn("paused")
			}
			t.Row(v.Service, v.Spec.Name, v.Spec.Text(), next, last, table.Number(failed), table.Number(missed))
		}
		if t.Len() == 0 {
			u.Say("no service has tasks; a task block in a declaration adds one\n")
			return nil
		}
		if err := t.Write(u.Out, u.Style); err != nil {
			return err
		}
		for i := range items {
			if k := items[i].Task; k != nil && k.Missed > 0 {
				u.Say("%s %s/%s missed its run of %s: %s\n",
					u.Style.Warn("!"), k.Service, k.Name, table.Clock(k.LastMissed), table.Clean(k.WhyMissed))
			}
			if k := items[i].Task; isPaused(&items[i]) {
				u.Say("%s %s/%s was paused %s\n", u.Style.Warn("!"), k.Service, k.Name, table.Clean(pauseText(k.Paused)))
			}
		}
		return nil
	})
}

// runState describes the state of a run: "succeeded 2m ago".
func (u commands) runState(r *core.TaskRun) string {
	switch {
	case !r.State.Over() && r.Attempt() != nil && r.State == core.TaskRunning:
		return u.Style.Warn("running for " + table.Span(time.Since(r.Attempt().Begun)))
	case !r.State.Over():
		return u.Style.Warn("waiting")
	case r.State == core.TaskSucceeded:
		return u.Style.Good("succeeded") + " " + table.Ago(r.Ended)
	case r.State == core.TaskCancelled:
		return "cancelled " + table.Ago(r.Ended)
	}
	return u.Style.Bad(string(r.State)) + " " + table.Ago(r.Ended)
}

// oneTask makes the action of a command that takes a service, a task and, if arguments is 3, a run: the latest one if
// it is left out.
func oneTask(
	arguments int, do func(c *cli.Context, api *client.Client, service, task, run string) error,
) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.NArg() < 2 || c.NArg() > arguments {
			return ui.Usage("give the name of a service and of one of its tasks").
				WithHint("%s -h shows an example", c.Command.HelpName)
		}
		run := client.LatestRun
		if c.NArg() > 2 {
			run = c.Args().Get(2)
		}
		return connect.Action(func(c *cli.Context, api *client.Client) error {
			return do(c, api, c.Args().Get(0), c.Args().Get(1), run)
		})(c)
	}
}

func (u commands) taskRun(c *cli.Context, api *client.Client, service, task, _ string) error {
	run, err := api.RunTask(c.Context, connect.Write(c), service, task)
	if err != nil {
		return err
	}
	u.SayWarnings(run.Warnings)
	if c.Bool("detach") {
		return u.Done(c, run, "task %s of %s is scheduled; to follow it: instar task logs -f %s %s %s",
			task, service, service, task, run.Run)
	}
	if !ui.ForPrograms(c) {
		if err := u.followTask(c.Context, api, &run); err != nil {
			return err
		}
	}
	run, err = u.awaitTask(c.Context, api, &run)
	if err != nil {
		return err
	}
	if err := u.Show(c, run, func() error { return nil }); err != nil || run.State == core.TaskSucceeded {
		return err
	}
	return ui.Failed("task %s of %s %s: %s", task, service, run.State, table.Clean(run.Result().Message))
}

// followTask prints the output of a run until it ends. If the user's role may not read it, it prints nothing.
func (u commands) followTask(ctx context.Context, api *client.Client, run *core.TaskRun) error {
	for line, err := range api.TaskLogs(ctx, run.Service, run.Task, run.Run, true) {
		if err != nil {
			if ctx.Err() != nil || !core.Retryable(err) && core.CodeOf(err) != core.CodeDenied {
				return u.stoppedWaiting(ctx, run, err)
			}
			return nil
		}
		u.Say("%s\n", u.clean(line.Text))
	}
	return nil
}

// clean removes control characters from a line if the output is a terminal.
func (u commands) clean(text string) string {
	if u.IsTerminal {
		return table.Clean(text)
	}
	return text
}

// stoppedWaiting returns the error for a user who has interrupted the command, or else err.
func (u commands) stoppedWaiting(ctx context.Context, run *core.TaskRun, err error) error {
	if ctx.Err() == nil {
		return err
	}
	return ui.StoppedWaiting("stopped waiting; the task continues").
		WithHint("instar task cancel %s %s %s", run.Service, run.Task, run.Run)
}

// awaitTask waits for the end of a run.
func (u commands) awaitTask(ctx context.Context, api *client.Client, run *core.TaskRun) (core.TaskRun, error) {
	tick := time.NewTicker(follow.Redraw / 4)
	defer tick.Stop()
	for {
		now, err := api.TaskRun(ctx, run.Service, run.Task, run.Run)
		switch {
		case err == nil && now.State.Over():
			return now, nil
		case err != nil && !core.Retryable(err):
			return now, u.stoppedWaiting(ctx, run, err)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return now, u.stoppedWaiting(ctx, run, ctx.Err())
		}
	}
}

func (u commands) taskHistory(c *cli.Context, api *client.Client) error {
	if c.NArg() > 2 {
		return ui.Usage("expected at most one service and one task")
	}
	items, err := connect.All(c.Context, func(ctx context.Context, l client.List) (core.Page[core.TaskRun], error) {
		return api.TaskRuns(ctx, l, c.Args().Get(1))
	}, client.List{Service: c.Args().First()})
	if err != nil {
		return err
	}
	slices.SortStableFunc(items, func(a, b core.TaskRun) int { return b.Created.Compare(a.Created) })
	return u.Show(c, items, func() error {
		t := table.New("SERVICE", "TASK", "RUN", "REVISION", "BEGUN", "NODE", "STATE", "NOTE")
		for i := range items {
			r := &items[i]
			begun, node, note := table.Clock(r.Created), "", r.Result().Message
			if a := r.Attempt(); a != nil {
				begun, node = table.Clock(a.Begun), a.Node
			}
			if !r.State.Over() {
				note = r.Cancel
				if note == "" && r.Waiting != "" {
					note = "waits for " + r.Waiting
				}
			}
			t.Row(r.Service, r.Task, r.Run, table.Number(r.Revision), begun, node, u.runState(r), table.Clean(note))
		}
		if t.Len() == 0 {
			u.Say("no task has run yet\n")
			return nil
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) taskLogs(c *cli.Context, api *client.Client, service, task, run string) error {
	for line, err := range api.TaskLogs(c.Context, service, task, run, c.Bool("f")) {
		if err != nil {
			if c.Err() != nil {
				return nil
			}
			return err
		}
		if ui.ForPrograms(c) {
			err = u.Show(c, line, nil)
		} else {
			_, err = fmt.Fprintln(u.Out, u.clean(line.Text))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (u commands) taskCancel(c *cli.Context, api *client.Client, service, task, run string) error {
	cancelled, err := api.CancelTask(c.Context, connect.Write(c), service, task, run)
	if err != nil {
		return err
	}
	what := fmt.Sprintf("run %s of task %s", cancelled.Run, task)
	return follow.Work{
		Begun: "cancelling " + what, Shows: "instar task history " + service + " " + task, Done: what + " has ended",
		Left: func(ctx context.Context) (string, error) {
			now, err := api.TaskRun(ctx, service, task, cancelled.Run)
			if err != nil || now.State.Over() {
				return "", err
			}
			return what + " is stopping", nil
		},
	}.Follow(u.UI, c, cancelled)
}
