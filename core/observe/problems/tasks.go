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
		r, args := core.Risk{Severity: core.SeverityWarning, Service: t.Service, Subject: t.Name}, t.Service+" "+t.Name
		var what string
		switch {
		case t.Paused != nil:
			r.Code, r.Since, r.Hint = core.ProblemTaskPaused, t.Paused.Since, "instar task resume "+args
			what = "is paused since " + r.Since.Format("2006-01-02 15:04 MST")
		case t.Schedule == "":
			continue
		case t.LastFailure.After(t.LastSuccess):
			r.Code, r.Since, r.Cause, what = core.ProblemTaskFailed, t.LastFailure, lastFailureOf(v, &t), "has failed"
			r.Hint = fmt.Sprintf("read `instar task logs %s`; after a repair: instar task run %s", args, args)
			r.Next = "runs it again at its next scheduled time"
		case t.LastMissed.After(t.LastSuccess):
			r.Code, r.Since, r.Hint = core.ProblemTaskMissed, t.LastMissed, "to run it now: instar task run "+args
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
