package task

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func isPaused(v *core.TaskView) bool { return v.Task != nil && v.Task.Paused != nil }

// pauseText returns a text such as "2h ago by local:ann: maintenance".
func pauseText(p *core.TaskPause) string {
	text := table.Ago(p.Since)
	if p.By != "" {
		text += " by " + p.By
	}
	if p.Reason != "" {
		text += ": " + p.Reason
	}
	return text
}

// scheduleChange pauses or resumes a task.
type scheduleChange func(
	api *client.Client, ctx context.Context, w client.Write, service, task string,
) (core.Task, error)

// changeSchedules returns the action of a command that changes one task, or all scheduled tasks of a service.
func (u commands) changeSchedules(change scheduleChange) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.NArg() < 1 || c.NArg() > 2 {
			return ui.Usage("give the name of a service, and optionally of one of its tasks").
				WithHint("%s -h shows an example", c.Command.HelpName)
		}
		return connect.Action(func(c *cli.Context, api *client.Client) error {
			service := c.Args().First()
			views, err := connect.All(c.Context, api.Tasks, client.List{Service: service})
			if err != nil {
				return err
			}
			names := c.Args().Tail()
			if len(names) == 0 {
				names = scheduledTasks(views)
			}
			if len(names) == 0 {
				return core.Errorf(core.CodeNotFound, "no service named %q has a task with a schedule", service).
					WithHint("`instar task list` lists the tasks")
			}
			changed := make([]core.Task, len(names))
			for i, name := range names {
				changed[i], err = change(api, c.Context, connect.Write(c), service, name)
				if err != nil {
					return err
				}
				if !ui.ForPrograms(c) {
					u.printSchedule(&changed[i], views)
				}
			}
			return u.Show(c, changed, func() error { return nil })
		})(c)
	}
}

// scheduledTasks returns the names of the tasks that have a schedule, or are paused.
func scheduledTasks(views []core.TaskView) (names []string) {
	for i := range views {
		if views[i].Spec.Schedule != "" || isPaused(&views[i]) {
			names = append(names, views[i].Spec.Name)
		}
	}
	return names
}

// printSchedule prints whether a task is paused, and names a run that continues in spite of that.
func (u commands) printSchedule(t *core.Task, views []core.TaskView) {
	if t.Paused == nil {
		u.SayDone("task %s of %s runs on its schedule\n", t.Name, t.Service)
		return
	}
	u.SayDone("task %s of %s is paused; to continue: instar task resume %s %s\n", t.Name, t.Service, t.Service, t.Name)
	for i := range views {
		if run := views[i].Last; run != nil && run.Task == t.Name && !run.State.Over() && run.Attempt() != nil {
			u.Say("%s its run %s continues; to end it: instar task cancel %s %s\n",
				u.Style.Warn("!"), run.Run, t.Service, t.Name)
		}
	}
}
