package notice

import (
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// describeTaskRun describes the start and the end of a task's run.
func (w *writer) describeTaskRun() {
	now, ok := newObject(w, state.TaskRuns)
	if !ok {
		return
	}
	about := core.Notice{Service: now.Service}
	if a := now.Attempt(); a != nil {
		about.Node = a.Node
	}
	before := oldObject[core.TaskRun](w)
	if now.Terminal || now.IsConnection() {
		w.describeSession(&now, before, about)
		return
	}
	switch {
	case now.State.Over() && (before == nil || !before.State.Over()):
		severity := notable
		if now.State == core.TaskFailed || now.State == core.TaskInterrupted {
			severity = warning
		}
		w.add(core.TopicTask, severity, about, "task %s of %s %s%s",
			now.Task, now.Service, taskEnd(now.State), withReason(now.Result().Message))
	case now.Cancel != "" && before != nil && before.Cancel == "":
		w.add(core.TopicTask, notable, about, "task %s of %s is cancelled: %s", now.Task, now.Service, now.Cancel)
	case len(now.Attempts) > 0 && (before == nil || len(before.Attempts) < len(now.Attempts)):
		w.add(core.TopicTask, notable, about, "task %s of %s has begun on %s%s%s",
			now.Task, now.Service, about.Node, attemptText(len(now.Attempts)), withReason(taskCause(&now)))
	}
}

// describeSession describes who has opened a session, and with which command.
func (w *writer) describeSession(now, before *core.TaskRun, about core.Notice) {
	switch {
	case before == nil && now.Forward != nil:
		w.add(core.TopicTask, notable, about, "%s forwards port %s of %s", now.By, now.Forward.Port, now.Service)
	case now.Forward != nil && now.State.Over() && !before.State.Over():
		w.add(core.TopicTask, notable, about, "%s no longer forwards port %s of %s%s",
			now.By, now.Forward.Port, now.Service, withReason(now.Result().Message))
	case before == nil && now.Exec != nil:
		w.add(core.TopicTask, notable, about, "%s runs a command in instance %s: %s",
			now.By, now.Exec.Instance, strings.Join(now.Exec.Command, " "))
	case before == nil:
		w.add(core.TopicTask, notable, about, "%s has opened a session in a new instance of %s: %s",
			now.By, now.Service, strings.Join(now.Command, " "))
	case now.State.Over() && !before.State.Over():
		w.add(core.TopicTask, notable, about, "the session of %s in an instance of %s has ended%s",
			now.By, now.Service, withReason(now.Result().Message))
	}
}

func attemptText(attempts int) string {
	if attempts < 2 {
		return ""
	}
	return ", attempt " + number(attempts)
}

func taskCause(run *core.TaskRun) string {
	switch {
	case run.Rollout != "":
		return run.When.Text() + " of rollout " + run.Rollout
	case run.By != "":
		return "asked for by " + run.By
	}
	return "due at " + run.Due.UTC().Format("2006-01-02 15:04 MST")
}

func taskEnd(s core.TaskRunState) string {
	switch s {
	case core.TaskSucceeded:
		return "has succeeded"
	case core.TaskFailed:
		return "has failed"
	case core.TaskCancelled:
		return "was cancelled"
	default:
		return "was interrupted"
	}
}

// describeTask describes pauses, and runs that were due and did not start.
func (w *writer) describeTask() {
	now, ok := newObject(w, state.Tasks)
	if !ok {
		return
	}
	missed, wasPaused := now.Missed, false
	if before := oldObject[core.Task](w); before != nil {
		missed, wasPaused = missed-before.Missed, before.Paused != nil
	}
	about, due := core.Notice{Service: now.Service}, now.LastMissed.UTC().Format(time.DateTime+" MST")
	switch {
	case now.Paused != nil && !wasPaused:
		w.add(core.TopicTask, notable, about, "task %s of %s is paused", now.Name, now.Service)
	case now.Paused == nil && wasPaused:
		w.add(core.TopicTask, notable, about, "task %s of %s is resumed", now.Name, now.Service)
	case missed == 1:
		w.add(core.TopicTask, warning, about, "task %s of %s has missed its run of %s%s",
			now.Name, now.Service, due, withReason(now.WhyMissed))
	case missed > 1:
		w.add(core.TopicTask, warning, about, "task %s of %s has missed %d runs up to %s%s",
			now.Name, now.Service, missed, due, withReason(now.WhyMissed))
	}
}
