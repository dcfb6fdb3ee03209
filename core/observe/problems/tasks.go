package problems

import (
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// taskRisks returns the paused tasks, because nothing else ends a pause, and the scheduled tasks whose latest run has
// failed or was missed.
func taskRisks(v *state.View) (out []core.Risk) {
	for _, t := range state.Tasks.All(v) {
		t.Service = state.TaskOwner(v, t.Service, t.Name)
		r := core.Risk{Severity: core.SeverityWarning, Service: t.Service, Subject: t.Name}
		var what string
		switch {
		case t.Paused != nil:
			r.Code = core.ProblemTaskPaused
			r.Since = t.Paused.Since
			r.SetHint(core.Command("task resume", t.Service, t.Name).Hint())
			what = "is paused since " + r.Since.Format("2006-01-02 15:04 MST")
		case t.Schedule == "":
			continue
		case t.LastFailure.After(t.LastSuccess):
			r.Code = core.ProblemTaskFailed
			r.Since, r.Cause = t.LastFailure, lastFailureOf(v, &t)
			what = "has failed"
			r.SetHint(core.Hintf("read `%s`; after a repair: %s", core.Command("task logs", t.Service, t.Name),
				core.Command("task run", t.Service, t.Name)))
			r.Next = "runs it again at its next scheduled time"
		case t.LastMissed.After(t.LastSuccess):
			r.Code = core.ProblemTaskMissed
			r.Since = t.LastMissed
			r.SetHint(core.Hintf("to run it now: %s", core.Command("task run", t.Service, t.Name)))
			what = "has missed a run: " + t.WhyMissed
		default:
			continue
		}
		r.Message = fmt.Sprintf("service %s: task %s %s", t.Service, t.Name, what)
		out = append(out, r)
	}
	return out
}

// lastFailureOf returns the result of the latest run of a task that has not succeeded; nil: it is not stored any more.
func lastFailureOf(v *state.View, t *core.Task) (failure *core.Failure) {
	var latest time.Time
	for _, run := range state.RunsOfTask(v, t.Service, t.Name) {
		if run.State != core.TaskSucceeded && run.Ended.After(latest) {
			result := run.Result()
			latest, failure = run.Ended, &core.Failure{Message: result.Message, Logs: result.Logs}
		}
	}
	return failure
}
