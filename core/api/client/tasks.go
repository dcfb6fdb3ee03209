package client

import (
	"context"
	"iter"
	"net/http"
	"net/url"
	"strconv"

	"github.com/instarhq/instar/core"
)

// LatestRun stands for the newest run of a task. For CancelTask it stands for the running one.
const LatestRun = "latest"

// Tasks lists the tasks of services, with their last results.
func (c *Client) Tasks(ctx context.Context, l List) (core.Page[core.TaskView], error) {
	return get[core.Page[core.TaskView]](ctx, c, "/v1/tasks", l.query())
}

// TaskRuns lists the stored runs of a task; empty: of all tasks.
func (c *Client) TaskRuns(ctx context.Context, l List, task string) (core.Page[core.TaskRun], error) {
	query := l.query()
	if task != "" {
		query.Set("task", task)
	}
	return get[core.Page[core.TaskRun]](ctx, c, "/v1/task-runs", query)
}

// TaskRun reads one run of a task.
func (c *Client) TaskRun(ctx context.Context, service, task, run string) (core.TaskRun, error) {
	return get[core.TaskRun](ctx, c, runsPath(service, task)+"/"+url.PathEscape(run), nil)
}

// RunTask starts a task of the active revision now.
func (c *Client) RunTask(ctx context.Context, w Write, service, task string) (core.TaskRun, error) {
	var out core.TaskRun
	err := c.do(ctx, call{method: http.MethodPost, path: runsPath(service, task), write: &w}, &out)
	return out, err
}

// CancelTask ends a run.
func (c *Client) CancelTask(ctx context.Context, w Write, service, task, run string) (core.TaskRun, error) {
	var out core.TaskRun
	err := c.do(ctx, call{
		method: http.MethodPost, path: runsPath(service, task) + "/" + url.PathEscape(run) + "/cancel", write: &w,
	}, &out)
	return out, err
}

// PauseTask stops the schedule of a task until ResumeTask. A run that has begun continues.
func (c *Client) PauseTask(ctx context.Context, w Write, service, task string) (core.Task, error) {
	var out core.Task
	err := c.do(ctx, call{method: http.MethodPost, path: taskPath(service, task) + "/pause", write: &w}, &out)
	return out, err
}

// ResumeTask continues the schedule of a paused task with its next time.
func (c *Client) ResumeTask(ctx context.Context, w Write, service, task string) (core.Task, error) {
	var out core.Task
	err := c.do(ctx, call{method: http.MethodPost, path: taskPath(service, task) + "/resume", write: &w}, &out)
	return out, err
}

// TaskLogs yields the output of a run. With follow it continues until the run has ended.
func (c *Client) TaskLogs(ctx context.Context, service, task, run string, follow bool) iter.Seq2[core.LogLine, error] {
	path, query := runsPath(service, task)+"/"+url.PathEscape(run)+"/logs", url.Values{
		"follow": {strconv.FormatBool(follow)},
	}
	return c.logLines(ctx, "task "+task+" of "+service,
		call{method: http.MethodGet, path: path, query: query}, follow)
}

func taskPath(service, task string) string {
	return "/v1/services/" + url.PathEscape(service) + "/tasks/" + url.PathEscape(task)
}

func runsPath(service, task string) string { return taskPath(service, task) + "/runs" }
