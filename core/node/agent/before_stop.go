package agent

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// signalShare is the part of its grace that an instance keeps for the signal, however long its tasks take. It is at
// most half of the grace.
const signalShare = 2 * time.Second

// runBeforeStop runs the tasks before_stop in a serving instance, one after the other. It returns what is left of the
// grace, and the failures as a sentence about the instance.
func (w *worker) runBeforeStop(ctx context.Context, grace time.Duration) (left time.Duration, failures string) {
	inst := w.instance()
	revision, _ := state.Revisions.Get(w.agent.view(), core.RevisionID(inst.Service, inst.Revision))
	tasks := revision.Spec.StopTasks()
	if w.isTask() || !w.isServing() || w.currentStatus().Completed {
		tasks = nil
	}
	if len(tasks) == 0 {
		return grace, ""
	}

	reserve := min(signalShare, grace/2)
	deadline := time.Now().Add(grace - reserve)
	var failed []string
	for _, task := range tasks {
		if failure := w.runStopTask(ctx, &task, min(task.Timeout.Std(), time.Until(deadline))); failure != "" {
			w.log.Warn("a task before the stop has failed", "task", task.Name, "error", core.WithoutExcerpts(failure))
			failed = append(failed, "its task "+task.Name+" "+failure)
		}
	}

	left = max(0, time.Until(deadline)) + reserve
	if len(failed) == 0 {
		return left, ""
	}
	return left, "has stopped, although " + strings.Join(failed, "; ")
}

// runStopTask returns how a task has failed; empty: it has succeeded, or its instance has ended.
func (w *worker) runStopTask(ctx context.Context, task *core.TaskSpec, limit time.Duration) string {
	limit = limit.Round(10 * time.Millisecond)
	if limit <= 0 {
		return "had no time left; raise grace"
	}

	// A backend that hangs must not delay the stop, either.
	ctx, cancel := context.WithTimeout(ctx, limit+time.Second/2)
	defer cancel()
	command := &healthCommand{worker: w}
	spec, result, err := command.run(ctx, core.HealthCheck{Command: task.Command, Timeout: core.Duration(limit)})

	switch {
	case sdk.CodeOf(err) == sdk.CodeNotFound:
		return ""
	case err != nil && ctx.Err() != nil:
		return fmt.Sprintf("did not end within %s", limit)
	case err != nil:
		return fmt.Sprintf("could not run: %v", err)
	case result.Failure == "":
		return ""
	}
	return result.Failure + excerptOf(spec.Secrets, result.Output)
}
