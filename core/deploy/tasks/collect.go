package tasks

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

const (
	// keepRuns is how many runs of a task stay as objects, and keepOutput how many of them keep their whole output. The
	// log has all runs, with their last lines.
	keepRuns   = 20
	keepOutput = 3
	// keepSession is how long the output of a session can be read after its end.
	keepSession = time.Minute
)

// collect ends the instances of older runs, and deletes old runs. runs has all runs of the service, oldest first.
func (s *step) collect(runs []core.TaskRun, alive bool) {
	newer := map[string]int{}
	for _, run := range slices.Backward(runs) {
		if !run.State.Over() {
			continue
		}
		nth := newer[run.Task]
		newer[run.Task]++
		left := false
		for id, inst := range state.Instances.By(s.tx, state.ByParent, run.ID()) {
			if alive && s.isRead(&run, nth) && s.hasOutput(&inst) {
				s.setDesired(&inst, core.DesiredDrain, "its task has ended, and its output is kept")
				left = true
			} else if !s.dispose(id) {
				left = true
			}
		}
		if !left && (!alive || nth >= keepRuns && !s.isAwaited(&run)) {
			state.TaskRuns.Delete(s.tx, run.ID())
		}
	}
	s.deleteUnused()
}

// isRead reports whether a client may still read the output of a run. The client of a session may read its last output
// a moment after the end.
func (s *step) isRead(run *core.TaskRun, newer int) bool {
	if !run.Terminal {
		return newer < keepOutput
	}
	until := run.Ended.Add(keepSession)
	if s.now.Before(until) {
		s.wakeAt(until)
		return true
	}
	return false
}

// hasOutput reports whether an ended instance still has its output.
func (s *step) hasOutput(inst *core.Instance) bool {
	status, _ := state.InstanceStatuses.Get(s.tx, inst.ID)
	node, _ := state.NodeStatuses.Get(s.tx, inst.Node)
	away := node.State == core.NodeUnreachable || node.State == core.NodeDown
	return status.Exit != nil && status.Phase != core.InstanceGone && inst.Desired != core.DesiredDestroy &&
		(away || state.WhyClosed(s.tx, inst.Node) == "")
}

// isAwaited reports whether a rollout still needs a run.
func (s *step) isAwaited(run *core.TaskRun) bool {
	r, ok := state.Rollouts.Get(s.tx, run.Rollout)
	return ok && !r.Phase.Over()
}

// deleteUnused deletes the objects of tasks that no revision in use declares any more.
func (s *step) deleteUnused() {
	svc, exists := state.Services.Get(s.tx, s.service)
	if !exists {
		return // it takes them along
	}
	declared := map[string]bool{}
	for _, number := range []int{svc.Active, svc.Revision, svc.Previous} {
		rev, _ := state.Revisions.Get(s.tx, core.RevisionID(s.service, number))
		for i := range rev.Spec.Tasks {
			declared[rev.Spec.Tasks[i].Name] = s.isHome(rev.Spec.Tasks[i].Name)
		}
	}
	for id, t := range state.Tasks.By(s.tx, state.ByService, s.service) {
		if !declared[t.Name] && !slices.ContainsFunc(s.runsOf(t.Name), func(r core.TaskRun) bool { return !r.State.Over() }) {
			state.Tasks.Delete(s.tx, id)
		}
	}
}

func (s *step) runsOf(task string) (runs []core.TaskRun) {
	for _, run := range state.TaskRuns.By(s.tx, state.ByService, s.service) {
		if run.Task == task {
			runs = append(runs, run)
		}
	}
	return runs
}
