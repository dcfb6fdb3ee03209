package telemetry

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/crontab"
	"github.com/instarhq/instar/core/state"
)

var (
	taskSuccess = gauge("instar_task_last_success_timestamp_seconds",
		"When a run of a task succeeded last. From the leader only.", "service", "task")
	taskFailure = gauge("instar_task_last_failure_timestamp_seconds",
		"When a run of a task failed or was interrupted last. From the leader only.", "service", "task")
	taskNext = gauge("instar_task_next_timestamp_seconds",
		"When a task with a schedule is due next. From the leader only.", "service", "task")
	taskPaused = gauge("instar_task_paused_timestamp_seconds",
		"Since when the schedule of a task is paused. From the leader only.", "service", "task")
	taskBegun = gauge("instar_task_start_timestamp_seconds",
		"When the oldest running run of a task started. From the leader only.", "service", "task")
	taskTimeout = gauge("instar_task_timeout_seconds",
		"How long that run may take before it is ended. From the leader only.", "service", "task")
	taskSucceeded = counter("instar_task_successes_total", "Runs of a task that have succeeded. From the leader only.",
		"service", "task")
	taskFailed = counter("instar_task_failures_total",
		"Runs of a task that have failed, or were interrupted. From the leader only.", "service", "task")
	taskMissed = counter("instar_task_missed_total",
		"Runs of a task that were due and did not start. From the leader only.", "service", "task")
	taskRunning = gauge("instar_task_running", "Runs of tasks that are running. From the leader only.", "service")
)

// addTasks adds the results of tasks, and their running and next runs.
func (o output) addTasks(view *state.View) {
	running := map[string]int{}
	for _, t := range state.Tasks.All(view) {
		o.addTime(taskSuccess, t.LastSuccess, t.Service, t.Name)
		o.addTime(taskFailure, t.LastFailure, t.Service, t.Name)
		if t.Paused != nil {
			o.addTime(taskPaused, t.Paused.Since, t.Service, t.Name)
		} else {
			o.addTime(taskNext, nextRun(view, &t), t.Service, t.Name)
		}
		o.add(taskSucceeded, float64(t.Succeeded), t.Service, t.Name)
		o.add(taskFailed, float64(t.Failed), t.Service, t.Name)
		o.add(taskMissed, float64(t.Missed), t.Service, t.Name)
		running[t.Service] += 0
	}
	oldest := map[string]*core.TaskRun{}
	for _, run := range state.TaskRuns.All(view) {
		running[run.Service] += 0
		if run.State != core.TaskRunning {
			continue
		}
		running[run.Service]++
		id := core.TaskID(run.Service, run.Task)
		if old := oldest[id]; run.Task != core.SessionTask && !run.IsConnection() && run.Attempt() != nil &&
			(old == nil || run.Attempt().Begun.Before(old.Attempt().Begun)) {
			oldest[id] = &run
		}
	}
	for service, n := range running {
		o.add(taskRunning, float64(n), service)
	}
	for _, run := range oldest {
		o.addTime(taskBegun, run.Attempt().Begun, run.Service, run.Task)
		o.add(taskTimeout, run.Timeout.Std().Seconds(), run.Service, run.Task)
	}
}

// nextRun returns when a task is due; zero: the active revision has no schedule for it.
func nextRun(view *state.View, t *core.Task) time.Time {
	svc, _ := state.Services.Get(view, t.Service)
	rev, _ := state.Revisions.Get(view, core.RevisionID(t.Service, svc.Active))
	for i := range rev.Spec.Tasks {
		declared := &rev.Spec.Tasks[i]
		if declared.Name != t.Name || declared.Schedule == "" {
			continue
		}
		if schedule, err := crontab.ParseSchedule(declared.Schedule, declared.Zone); err == nil {
			return schedule.Next(t.Handled)
		}
	}
	return time.Time{}
}
