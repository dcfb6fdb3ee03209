package core

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// The kinds of objects of tasks.
const (
	KindTask    Kind = "task"     // by TaskID
	KindTaskRun Kind = "task_run" // by TaskRunID
)

// TaskSpec declares a command that runs once, in the same environment as the instances of its revision.
type TaskSpec struct {
	Name string `json:"name"` // unique in its service
	// When is the moment of a rollout at which it runs; empty: rollouts do not run it.
	When TaskMoment `json:"when,omitempty"`
	// Schedule is a cron schedule: "0 3 * * *". Zone is its time zone, and Overlap determines what happens if the
	// previous run has not ended. All three or none are set.
	Schedule string      `json:"schedule,omitempty"`
	Zone     string      `json:"zone,omitempty"`
	Overlap  TaskOverlap `json:"overlap,omitempty"`
	Command  []string    `json:"command,omitempty"` // empty: the command of the instances
	Timeout  Duration    `json:"timeout"`           // of one attempt; default 1h
	Retries  int         `json:"retries,omitempty"` // further attempts after a failure or interruption
	// On makes it run once for an ensemble, with the volumes and the user of a running member. Since level 13.
	On EnsembleRole `json:"on,omitempty"`
}

// EnsembleTasks returns the tasks that run once for an ensemble.
func (s *Spec) EnsembleTasks() []TaskSpec {
	return slices.DeleteFunc(slices.Clone(s.Tasks), func(t TaskSpec) bool { return t.On == "" })
}

// TaskMoment is a moment of a rollout, or of a snapshot of volumes.
type TaskMoment string

// The moments at which tasks run.
const (
	TaskBeforeStart  TaskMoment = "before_start"  // before instances of the new revision are made
	TaskBeforeSwitch TaskMoment = "before_switch" // when these are healthy, before the smoke checks
	TaskAfterSwitch  TaskMoment = "after_switch"  // when all traffic has moved
	TaskOnRollback   TaskMoment = "on_rollback"   // when all traffic is back
	// The next two are for snapshots of volumes that are taken while the service runs. Since level 6.
	TaskBeforeSnapshot TaskMoment = "before_snapshot" // makes the data ready for a copy
	TaskAfterSnapshot  TaskMoment = "after_snapshot"  // whatever the result of the snapshot is
	// TaskBeforeStop runs in each instance, after its drain and before its signal. It has no runs. Since level 13.
	TaskBeforeStop TaskMoment = "before_stop"
)

// StopTasks returns the tasks that run in an instance before it stops.
func (s *Spec) StopTasks() []TaskSpec {
	return slices.DeleteFunc(slices.Clone(s.Tasks), func(t TaskSpec) bool { return t.When != TaskBeforeStop })
}

// TaskOverlap determines what happens if a run is due while the previous one has not ended.
type TaskOverlap string

// The kinds of overlap.
const (
	OverlapSkip    TaskOverlap = "skip"    // the new one is missed
	OverlapWait    TaskOverlap = "wait"    // the new one runs afterwards
	OverlapReplace TaskOverlap = "replace" // the old one is cancelled
)

// Task has the schedule and the counts of a task over all its runs.
type Task struct {
	Format  int    `json:"format"`
	Service string `json:"service"`
	Name    string `json:"name"`
	// Schedule and Zone belong to Handled: each scheduled time up to Handled has a run, or was counted as missed.
	Schedule string    `json:"schedule,omitempty"`
	Zone     string    `json:"zone,omitempty"`
	Handled  time.Time `json:"handled,omitzero"`
	// Origin is the log in which Handled was written. After a restore it is another one, and it is unknown what ran
	// since the snapshot.
	Origin string `json:"origin,omitempty"`
	// Succeeded, Failed and Missed count runs. One that was interrupted has failed.
	Succeeded   int       `json:"succeeded"`
	Failed      int       `json:"failed"`
	Missed      int       `json:"missed"`
	LastSuccess time.Time `json:"last_success,omitzero"`
	LastFailure time.Time `json:"last_failure,omitzero"`
	LastMissed  time.Time `json:"last_missed,omitzero"` // when the newest missed run was due
	WhyMissed   string    `json:"why_missed,omitempty"`
	// Paused is set while the schedule starts no runs; since LevelGuards.
	Paused *TaskPause `json:"paused,omitempty"`
}

// TaskPause says who has paused the schedule of a task.
type TaskPause struct {
	By     string    `json:"by"`
	Since  time.Time `json:"since"`
	Reason string    `json:"reason,omitempty"`
}

// TaskID is the id of a task object: "web/migrate".
func TaskID(service, task string) string { return service + "/" + task }

// TaskRun is one run of a task. It is written before any driver is called, and never starts again after its end.
type TaskRun struct {
	Format   int    `json:"format"`
	Service  string `json:"service"`
	Task     string `json:"task"`
	Run      string `json:"run"` // unique for the task: "r12" for rollout 12, "20261222t0300z" for a scheduled time
	Revision int    `json:"revision"`
	// Why it runs: for a Rollout at the moment When, for the scheduled time Due, or because the principal By asked for it.
	Rollout string     `json:"rollout,omitempty"`
	When    TaskMoment `json:"when,omitempty"`
	Due     time.Time  `json:"due,omitzero"`
	By      string     `json:"by,omitempty"`

	// Terminal: the run is an interactive session. Its input and output are not stored.
	Terminal bool `json:"terminal,omitempty"`
	// Pipes: the command of the session gets no terminal, and all bytes pass unchanged. Since level 15.
	Pipes bool `json:"pipes,omitempty"`
	// AllVolumes: the session has all volumes of its service, which starts no instance meanwhile. Since level 11.
	AllVolumes bool `json:"all_volumes,omitempty"`
	// On is that of its TaskSpec. Service is then the member that was chosen. Since level 13.
	On EnsembleRole `json:"on,omitempty"`
	// Exec is set for a command in a serving instance. Its attempt has no instance of its own, and names the node to which
	// the client is connected. Its input and output are not stored. Since level 11.
	Exec *Exec `json:"exec,omitempty"`
	// Forward is set for a forwarded port. Its attempt is like that of Exec. Since level 13.
	Forward *Forward `json:"forward,omitempty"`
	// Warnings name the volumes that it lacks. Only the answer to the request for the run has them.
	Warnings []string `json:"warnings,omitempty"`

	Command []string     `json:"command,omitempty"` // empty: the command of the instances
	Timeout Duration     `json:"timeout"`
	Retries int          `json:"retries,omitempty"`
	State   TaskRunState `json:"state"`
	Created time.Time    `json:"created"`
	Ended   time.Time    `json:"ended,omitzero"`
	// Waiting is the reason why it has not started yet, and Awaits is its kind. Older leaders store no kind.
	Waiting string   `json:"waiting,omitempty"`
	Awaits  WaitKind `json:"awaits,omitempty"`
	// Cancel is the reason why it was cancelled; empty: it was not.
	Cancel string `json:"cancel,omitempty"`
	// Attempts are sorted, oldest first. The next one starts when the instance of the previous one is gone.
	Attempts []TaskAttempt `json:"attempts,omitempty"`
}

// TaskRunID is the id of a task run object: "web/migrate/r12".
func TaskRunID(service, task, run string) string {
	return strings.Join([]string{service, task, run}, "/")
}

// ID is the object's id.
func (r *TaskRun) ID() string { return TaskRunID(r.Service, r.Task, r.Run) }

// IsConnection reports whether the run is a command in a serving instance or a forwarded port. It has no instance of
// its own, and lasts as long as its client is connected.
func (r *TaskRun) IsConnection() bool { return r.Exec != nil || r.Forward != nil }

// SessionTask is the task name of interactive sessions. It is not valid for a declared task.
const SessionTask = "@session"

// Session describes a session to open.
type Session struct {
	Command []string
	Volumes bool // see TaskRun.AllVolumes
	// Pipes asks for TaskRun.Pipes. The run lacks them if a member or the driver is too old for that.
	Pipes bool
}

// TerminalInput is input from a user's terminal.
type TerminalInput struct {
	Data    []byte `json:"data,omitempty"`
	Rows    int    `json:"rows,omitempty"` // its size, when that is known or changes; 0: unchanged
	Columns int    `json:"columns,omitempty"`
}

// Declare copies command, timeout, retries and role from a declaration.
func (r *TaskRun) Declare(t *TaskSpec) {
	r.Command, r.Timeout, r.Retries, r.On = t.Command, t.Timeout, t.Retries, t.On
}

// WaitFor says why the run has not started; an empty text ends the wait.
func (r *TaskRun) WaitFor(kind WaitKind, text string) {
	r.Waiting, r.Awaits = text, kind
	if text == "" {
		r.Awaits = ""
	}
}

// Attempt returns the newest attempt, or nil.
func (r *TaskRun) Attempt() *TaskAttempt {
	if len(r.Attempts) == 0 {
		return nil
	}
	return &r.Attempts[len(r.Attempts)-1]
}

// Result returns the result of an ended run, with its last lines; empty before its end.
func (r *TaskRun) Result() TaskResult {
	if a := r.Attempt(); a != nil && a.Result != nil && r.State.Over() {
		return *a.Result
	}
	if r.State.Over() {
		return TaskResult{Message: r.Waiting}
	}
	return TaskResult{}
}

// TaskAttempt is one start of the command.
type TaskAttempt struct {
	Instance string    `json:"instance"` // in which it runs
	Node     string    `json:"node"`
	Begun    time.Time `json:"begun"`
	Running  time.Time `json:"running,omitzero"` // since when the command has been running
	Ended    time.Time `json:"ended,omitzero"`
	// TimedOut: it was ended because it took too long.
	TimedOut bool        `json:"timed_out,omitempty"`
	Result   *TaskResult `json:"result,omitempty"` // nil until it ends
}

// TaskResult is how an attempt has ended.
type TaskResult struct {
	State   TaskRunState `json:"state"`
	Code    *int         `json:"code,omitempty"` // exit status; nil: not known, or a signal has ended it
	Message string       `json:"message"`        // "exited with status 1 after 212 ms"
	Logs    []string     `json:"logs,omitempty"` // the last lines that it wrote, at most 20
}

// TaskRunState is the state of a run.
type TaskRunState string

// The states of a run.
const (
	TaskWaiting     TaskRunState = "waiting"
	TaskRunning     TaskRunState = "running"
	TaskSucceeded   TaskRunState = "succeeded"
	TaskFailed      TaskRunState = "failed"
	TaskInterrupted TaskRunState = "interrupted" // it is unknown whether the command was complete
	TaskCancelled   TaskRunState = "cancelled"
)

// Over reports whether a run in this state has ended.
func (s TaskRunState) Over() bool { return s != TaskWaiting && s != TaskRunning }

// TaskView is a declared task with its newest run.
type TaskView struct {
	Service  string    `json:"service"`
	Revision int       `json:"revision"` // that declares it
	Spec     TaskSpec  `json:"spec"`
	Task     *Task     `json:"task,omitempty"` // nil: nothing has happened yet
	Next     time.Time `json:"next,omitzero"`  // when it is due; zero: it has no schedule, or is paused
	Last     *TaskRun  `json:"last,omitempty"` // the newest run that is kept
}

const taskInstance = "-task-"

// TaskInstanceID returns the id of an instance for a task. random must have no dashes.
func TaskInstanceID(service, random string) string { return service + taskInstance + random }

// IsTaskInstance reports whether an id belongs to an instance for a task of a service. Ids of other instances have only
// one dash after the service's name.
func IsTaskInstance(service, id string) bool { return strings.HasPrefix(id, service+taskInstance) }

// Text describes the moment: "before the switch".
func (m TaskMoment) Text() string {
	switch m {
	case TaskBeforeStart:
		return "before the start"
	case TaskBeforeSwitch:
		return "before the switch"
	case TaskAfterSwitch:
		return "after the switch"
	case TaskOnRollback:
		return "on a rollback"
	case TaskBeforeSnapshot:
		return "before a snapshot"
	case TaskAfterSnapshot:
		return "after a snapshot"
	case TaskBeforeStop:
		return "before each stop"
	case TaskInDrill:
		return "in a drill"
	}
	return string(m)
}

// Text describes when a task runs: "before the switch", "at 0 3 * * * (UTC)".
func (t *TaskSpec) Text() string {
	if t.On != "" {
		return t.timeText() + ", on " + t.On.Text()
	}
	return t.timeText()
}

func (t *TaskSpec) timeText() string {
	switch {
	case t.When != "":
		return t.When.Text()
	case t.Schedule != "":
		return fmt.Sprintf("at %s (%s)", t.Schedule, t.Zone)
	}
	return "on request"
}
