package tasks

import (
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// A task with on joins the instance of one member: it gets its volumes, and ends when that stops.

const (
	// memberEvery is how often a run looks at the members. Their instances do not wake this loop.
	memberEvery = time.Second
	// memberPatience is how long a run waits for a member with its role. That outlasts an election or a restart.
	memberPatience = 5 * time.Minute
)

// host is a member that can run a task now, with the declaration in the revision of its instance.
type host struct {
	core.Instance
	task core.TaskSpec
}

// findHost returns a ready member with the role of a task. name is that of the ensemble, or of the one member that may
// run it.
func findHost(r state.Reader, name, task string) (h host, found bool) {
	for _, m := range state.EnsembleMembers(r, state.EnsembleOfTask(r, name, task)) {
		revision, _ := state.Revisions.Get(r, core.RevisionID(m.Service, m.Instance.Revision))
		for _, declared := range revision.Spec.EnsembleTasks() {
			if declared.Name == task && m.Has(declared.On) && state.IsNamed(r, m.Service, name) {
				return host{m.Instance, declared}, true
			}
		}
	}
	return host{}, false
}

// take gives a run to the member.
func (h *host) take(run *core.TaskRun) {
	run.Service, run.Revision = h.Service, h.Revision
	run.Declare(&h.task)
}

// chooseMember gives a new run to a member, if its task has on. name is that of findHost.
func chooseMember(r state.Reader, name string, run *core.TaskRun) error {
	if run.On == "" {
		return nil
	}

	h, found := findHost(r, name, run.Task)
	if !found {
		return core.Errorf(core.CodeConflict, "task %q runs on %s, and %s has none that is ready",
			run.Task, run.On.Text(), name).WithHint("`%s` shows the members",
			core.Command("status", state.DeclaredName(r, name)))
	}
	h.take(run)
	return nil
}

// awaitsMember reports whether a scheduled run is put off, because no member has its role.
func (s *step) awaitsMember(declared *core.TaskSpec, due time.Time) bool {
	if late := s.now.Sub(due); declared.On == "" || late < 0 || late >= memberPatience {
		return false
	}

	_, found := findHost(s.tx, state.DeclaredName(s.tx, s.service), declared.Name)
	if !found {
		s.wakeAt(s.now.Add(memberEvery))
	}
	return !found
}

// join begins an attempt beside the member of a run. It needs no room of its own, because no other node would do.
func (s *step) join(run *core.TaskRun) {
	s.wakeAt(s.now.Add(memberEvery))
	for _, other := range s.allRuns(run.Task) {
		if other.ID() == run.ID() {
			break
		}
		if !other.State.Over() {
			run.WaitFor(core.WaitForOther, "the end of "+other.ID())
			return
		}
	}

	h, found := findHost(s.tx, run.Service, run.Task)
	if !found {
		s.awaitRole(run)
		return
	}

	// This write conflicts with a concurrent one that stops the member.
	state.Instances.Put(s.tx, h.ID, h.Instance)
	h.take(run)
	s.startAttempt(run, core.Instance{Node: h.Node, Driver: h.Driver, Target: h.Target, Joins: h.ID})
}

// awaitRole lets a run wait until its member has the role again, and fails it after memberPatience.
func (s *step) awaitRole(run *core.TaskRun) {
	since := run.Created
	if last := run.Attempt(); last != nil {
		since = last.Ended
	}

	run.WaitFor(core.WaitForOther, fmt.Sprintf("the moment when %s is ready as %s", run.Service, run.On.Text()))
	if s.now.Sub(since).Abs() >= memberPatience {
		run.WaitFor(core.WaitForOther,
			fmt.Sprintf("%s was not ready as %s within %s", run.Service, run.On.Text(), memberPatience))
		s.end(run, core.TaskFailed)
	}
}

// hasLostMember reports whether the instance that a task has joined stops. The member's next instance waits for the
// end of the task (I11).
func (s *step) hasLostMember(task *core.Instance) bool {
	if task.Joins == "" {
		return false
	}

	s.wakeAt(s.now.Add(memberEvery))
	member, _ := state.Instances.Get(s.tx, task.Joins)
	status, _ := state.InstanceStatuses.Get(s.tx, task.Joins)
	isDown := state.WhyUnavailable(s.tx, task.Node, core.NodeDown) != ""
	return member.Desired != core.DesiredRun || status.Phase.Over() || isDown
}

// allRuns returns the runs of a task, oldest first. With on, those of the other members count, too.
func (s *step) allRuns(task string) []core.TaskRun {
	return state.RunsOfTask(s.tx, state.TaskOwner(s.tx, s.service, task), task)
}

// isHome reports whether the object of a task is stored under this service.
func (s *step) isHome(task string) bool { return state.TaskHome(s.tx, s.service, task) == s.service }
