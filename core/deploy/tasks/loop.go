// Package tasks has the commands on tasks, and the leader's loop over them. The loop starts scheduled runs, creates the
// instance of each run, waits for its end, and deletes old runs. Runs for rollouts are written by core/decide/rollout.
//
// A run never starts twice. Its object is written before any driver is called, the id of its instance is unique, and
// drivers create an id once. After a crash, the loop continues from the stored objects. DESIGN.md lists them.
package tasks

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// checkEvery is how often all services are checked without a change.
const checkEvery = time.Minute

// Loop returns the loop over tasks.
func Loop() loop.Loop {
	return loop.Loop{
		Name: "tasks",
		Watches: []core.Kind{
			core.KindService, core.KindTask, core.KindTaskRun, core.KindInstance, core.KindInstanceStatus,
			core.KindNode, core.KindNodeStatus, core.KindMember, core.KindCluster,
		},
		Writes: []core.Kind{
			core.KindTask, core.KindTaskRun, core.KindInstance, core.KindInstanceStatus, core.KindVolume,
		},
		Every: checkEvery,
		Retry: retry.Backoff{First: 500 * time.Millisecond, Most: checkEvery},
		Start: func(term *loop.Term) loop.Reconciler {
			c := &controller{Term: term}
			c.queue = term.NewQueue(1, c.updateService)
			return c
		},
	}
}

type controller struct {
	*loop.Term
	queue *loop.Queue // of services
}

// Concerns leaves out the instances that belong to no run.
func (c *controller) Concerns(view *state.View, change state.Change) bool {
	if change.Kind != core.KindInstance && change.Kind != core.KindInstanceStatus {
		return true
	}
	inst, _ := state.Instances.Get(view, change.ID)
	return inst.Run != ""
}

// Round puts the services whose tasks may need a step into the queue.
func (c *controller) Round(ctx context.Context, due loop.Due) (time.Duration, error) {
	view := c.State.View()
	for name := range dueServices(view, due) {
		if hasTasks(view, name) {
			c.queue.Add(name, 0)
		}
	}
	return 0, c.sweep(ctx)
}

// dueServices returns the services whose tasks a round must check.
func dueServices(view *state.View, due loop.Due) map[string]bool {
	if due.All {
		return allServices(view)
	}
	names := map[string]bool{}
	for _, change := range due.Changes {
		switch change.Kind {
		case core.KindNode, core.KindNodeStatus, core.KindMember, core.KindCluster:
			return allServices(view)
		case core.KindInstance, core.KindInstanceStatus:
			inst, _ := state.Instances.Get(view, change.ID)
			names[inst.Service] = true
		default:
			names[change.Service] = true
		}
	}
	return names
}

// allServices returns all services, and deleted ones that still have runs.
func allServices(view *state.View) map[string]bool {
	names := map[string]bool{}
	for name := range state.Services.All(view) {
		names[name] = true
	}
	for _, run := range state.TaskRuns.All(view) {
		names[run.Service] = true
	}
	return names
}

// updateService updates the tasks of a service in one transaction.
func (c *controller) updateService(ctx context.Context, name string, _ uint64) (loop.Result, error) {
	if !hasTasks(c.State.View(), name) {
		return loop.Result{Gone: true}, nil
	}
	var wake time.Time
	_, err := c.State.Update(ctx, core.VerbTaskUpdate.By(loop.Principal, ""), func(tx *state.Tx) error {
		s := &step{tx: tx, service: name, now: c.Now().UTC().Round(0)}
		s.update()
		wake = s.wake
		return nil
	})
	return loop.Result{Next: loop.Until(wake, c.Now())}, err
}

// hasTasks reports whether a service has runs, task objects or scheduled tasks.
func hasTasks(r state.Reader, service string) bool {
	for range state.TaskRuns.By(r, state.ByService, service) {
		return true
	}
	for range state.Tasks.By(r, state.ByService, service) {
		return true
	}
	svc, _ := state.Services.Get(r, service)
	rev, _ := state.Revisions.Get(r, core.RevisionID(service, svc.Active))
	return slices.ContainsFunc(rev.Spec.Tasks, func(t core.TaskSpec) bool { return t.Schedule != "" })
}

// sweep deletes ended instances whose runs do not exist, which a restore may cause.
func (c *controller) sweep(ctx context.Context) error {
	stray := func(r state.Reader) (ids []string) {
		for id, inst := range state.Instances.Having(r, state.ByParent) { // only those of tasks
			if state.TaskRuns.Seq(r, inst.Run) != 0 {
				continue
			}
			if status, _ := state.InstanceStatuses.Get(r, id); status.Phase.Over() {
				ids = append(ids, id)
			}
		}
		return ids
	}
	if len(stray(c.State.View())) == 0 {
		return nil
	}
	_, err := c.State.Update(ctx, core.VerbTaskCollect.By(loop.Principal, "their runs do not exist"),
		func(tx *state.Tx) error {
			s := &step{tx: tx, now: c.Now().UTC().Round(0)}
			for _, id := range stray(tx) {
				s.dispose(id)
			}
			return nil
		})
	return err
}

// step updates the tasks of one service in one transaction.
type step struct {
	tx      *state.Tx
	service string
	now     time.Time
	wake    time.Time
}

// wakeAt asks for another step at t.
func (s *step) wakeAt(t time.Time) {
	if s.wake.IsZero() || t.Before(s.wake) {
		s.wake = t
	}
}

// update starts scheduled runs, continues the others in the order of their creation, and deletes old ones.
func (s *step) update() {
	svc, exists := state.Services.Get(s.tx, s.service)
	alive := exists && !svc.Deleting
	if alive {
		s.startScheduled(&svc)
	}
	runs := state.RunsInOrder(s.tx, s.service)
	for i := range runs {
		run := &runs[i]
		before := *run
		if !alive && !run.State.Over() && run.Cancel == "" {
			run.Cancel = "the service is deleted"
		}
		if run.IsConnection() {
			s.followConnection(run)
		} else {
			s.advance(run, blockingRun(runs[:i], run))
		}
		if !equal(&before, run) {
			state.TaskRuns.Put(s.tx, run.ID(), *run)
			s.describe(&before, run)
		}
	}
	s.collect(runs, alive)
}

// blockingRun names an earlier run that must end first: one of the same task, or one of another rollout. Two migrations
// at the same time are worse than a late one. Empty if there is none.
func blockingRun(earlier []core.TaskRun, run *core.TaskRun) string {
	for i := range earlier {
		e := &earlier[i]
		if !e.State.Over() && !run.Terminal && (e.Task == run.Task || e.Rollout != "" && run.Rollout != "") {
			return "the end of " + e.ID()
		}
	}
	return ""
}

// endVerbs names the transactions that end a run.
var endVerbs = map[core.TaskRunState]core.Verb{
	core.TaskSucceeded:   core.VerbTaskSucceed,
	core.TaskFailed:      core.VerbTaskFailed,
	core.TaskInterrupted: core.VerbTaskInterrupted,
	core.TaskCancelled:   core.VerbTaskCancelled,
}

// describe names the transaction after its most important change.
func (s *step) describe(before, run *core.TaskRun) {
	switch {
	case run.State.Over():
		s.tx.Describe(endVerbs[run.State], run.ID()+": "+run.Result().Message)
	case len(run.Attempts) > len(before.Attempts):
		s.tx.Describe(core.VerbTaskBegin, run.ID())
	}
}

// taskObject returns the object of a task, or a new one.
func (s *step) taskObject(task string) core.Task {
	home := state.TaskHome(s.tx, s.service, task)
	if t, ok := state.Tasks.Get(s.tx, core.TaskID(home, task)); ok {
		return t
	}
	return core.Task{Format: core.Format, Service: home, Name: task}
}

// putTask stores the object of a task, unless the service was deleted.
func (s *step) putTask(t *core.Task) {
	if _, exists := state.Services.Get(s.tx, t.Service); exists {
		state.Tasks.Put(s.tx, core.TaskID(t.Service, t.Name), *t)
	}
}

// dispose destroys an instance, and deletes its objects when it is gone.
func (s *step) dispose(id string) (gone bool) {
	inst, there := state.Instances.Get(s.tx, id)
	if !there {
		return true
	}
	status, _ := state.InstanceStatuses.Get(s.tx, id)
	if status.Phase == core.InstanceGone || state.IsRemoved(s.tx, inst.Node) {
		state.InstanceStatuses.Delete(s.tx, id)
		state.Instances.Delete(s.tx, id)
		return true
	}
	s.setDesired(&inst, core.DesiredDestroy, "its task has ended")
	return false
}

// setDesired changes the desired state of an instance. It never goes back from destroy.
func (s *step) setDesired(inst *core.Instance, desired core.Desired, reason string) {
	if inst.Desired == desired || inst.Desired == core.DesiredDestroy {
		return
	}
	next := *inst
	next.Desired, next.Reason = desired, reason
	if next.Drain.IsZero() {
		next.Drain = s.now
	}
	state.Instances.Put(s.tx, next.ID, next)
}
