// Package tasks is the leader's loop over tasks. It starts scheduled runs, creates the instance of each run, waits for
// its end, and deletes old runs. Runs for rollouts and users are written by core/decide/rollout and core/deploy.
//
// A run never starts twice. Its object is written before any driver is called, the id of its instance is unique, and
// drivers create an id once. After a crash, the loop continues from the stored objects. DESIGN.md lists them.
package tasks

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	principal = "controller"
	// every is how often all services are checked without a change.
	every = time.Minute
	// soon is the pause after a failed write.
	soon = 500 * time.Millisecond
)

// Config is what a Controller needs. State is required.
type Config struct {
	State  *state.State
	Now    func() time.Time // nil: time.Now
	Logger hclog.Logger     // nil: none
}

// Controller runs on the leader.
type Controller struct {
	Config
	log  hclog.Logger
	wake map[string]time.Time // by service: when to check it again if nothing changes
}

// New returns a controller.
func New(config Config) *Controller {
	c := &Controller{Config: config, log: config.Logger, wake: map[string]time.Time{}}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.log == nil {
		c.log = hclog.NewNullLogger()
	}
	c.log = c.log.Named("tasks")
	return c
}

// Run runs until ctx ends, and returns its error.
func (c *Controller) Run(ctx context.Context) error {
	watch := c.State.Watch()
	defer watch.Stop()
	if err := c.State.Ready(ctx); err != nil {
		return err
	}
	due, again := c.all(), retry.Backoff{First: soon, Most: every}
	for {
		if err := c.round(ctx, due); err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			c.log.Warn("cannot update tasks, retrying", "error", err)
			if err := again.Wait(ctx); err != nil {
				return err
			}
			due = c.all()
			continue
		}
		again.Reset()
		timer := time.NewTimer(c.untilNext())
		select {
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		case <-watch.Changed():
			due = c.changedServices(watch.Take())
		case <-timer.C:
			due = c.dueServices()
		}
		timer.Stop()
	}
}

// untilNext returns how long the loop may wait if nothing changes.
func (c *Controller) untilNext() time.Duration {
	now, next := c.Now(), every
	for _, at := range c.wake {
		next = min(next, at.Sub(now))
	}
	return max(next, time.Millisecond)
}

// dueServices returns the services whose time in wake has come, or all if there is none.
func (c *Controller) dueServices() map[string]bool {
	now, due := c.Now(), map[string]bool{}
	for name, at := range c.wake {
		if !now.Before(at) {
			due[name] = true
		}
	}
	if len(due) == 0 {
		return c.all()
	}
	return due
}

// all returns all services, and deleted ones that still have runs.
func (c *Controller) all() map[string]bool {
	view, due := c.State.View(), map[string]bool{}
	for name := range state.Services.All(view) {
		due[name] = true
	}
	for _, run := range state.TaskRuns.All(view) {
		due[run.Service] = true
	}
	return due
}

// changedServices returns the services whose tasks changes may affect.
func (c *Controller) changedServices(changes []state.Change) map[string]bool {
	view, due := c.State.View(), map[string]bool{}
	for _, change := range changes {
		switch change.Kind {
		case core.KindNodeStatus, core.KindMember, core.KindRecovery, core.KindCluster:
			return c.all()
		case core.KindService, core.KindTask, core.KindTaskRun:
			due[change.Service] = true
		case core.KindInstance, core.KindInstanceStatus:
			if inst, ok := state.Instances.Get(view, change.ID); ok && inst.Run != "" {
				due[inst.Service] = true
			}
		}
	}
	return due
}

// round updates the tasks of services, each service in its own transaction.
func (c *Controller) round(ctx context.Context, services map[string]bool) error {
	if state.IsFrozen(c.State.View()) {
		return nil
	}
	for name := range services {
		if !hasTasks(c.State.View(), name) {
			delete(c.wake, name)
			continue
		}
		var s *step
		_, err := c.State.Update(ctx, core.Meta{Principal: principal, Verb: "task.update"}, func(tx *state.Tx) error {
			s = &step{tx: tx, service: name, now: c.Now().UTC().Round(0)}
			s.update()
			return nil
		})
		if err != nil {
			return err
		}
		if c.wake[name] = s.wake; s.wake.IsZero() {
			delete(c.wake, name)
		}
	}
	return c.sweep(ctx)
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
func (c *Controller) sweep(ctx context.Context) error {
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
	_, err := c.State.Update(ctx, core.Meta{Principal: principal, Verb: "task.collect", Reason: "their runs do not exist"}, func(tx *state.Tx) error {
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
	var runs []core.TaskRun
	for _, run := range state.TaskRuns.By(s.tx, state.ByService, s.service) {
		runs = append(runs, run)
	}
	slices.SortStableFunc(runs, func(a, b core.TaskRun) int { return a.Created.Compare(b.Created) })
	for i := range runs {
		run := &runs[i]
		before := *run
		if !alive && !run.State.Over() && run.Cancel == "" {
			run.Cancel = "the service is deleted"
		}
		s.advance(run, blockingRun(runs[:i], run))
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

// describe names the transaction after its most important change.
func (s *step) describe(before, run *core.TaskRun) {
	switch {
	case run.State.Over():
		s.tx.Describe(core.Verb("task."+strings.ReplaceAll(string(run.State), "succeeded", "succeed")), run.ID()+": "+run.Result().Message)
	case len(run.Attempts) > len(before.Attempts):
		s.tx.Describe("task.begin", run.ID())
	}
}

// taskObject returns the object of a task, or a new one.
func (s *step) taskObject(task string) core.Task {
	if t, ok := state.Tasks.Get(s.tx, core.TaskID(s.service, task)); ok {
		return t
	}
	return core.Task{Format: core.Format, Service: s.service, Name: task}
}

// putTask stores the object of a task, unless the service was deleted.
func (s *step) putTask(t *core.Task) {
	if _, exists := state.Services.Get(s.tx, s.service); exists {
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
	if next.Desired, next.Reason = desired, reason; next.Drain.IsZero() {
		next.Drain = s.now
	}
	state.Instances.Put(s.tx, next.ID, next)
}
