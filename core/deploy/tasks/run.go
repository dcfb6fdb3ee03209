package tasks

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// firstPause is the pause before the second attempt. It doubles with each further attempt, up to lastPause.
	firstPause = time.Second
	lastPause  = time.Minute
	// roomEvery is how often a run without room searches again.
	roomEvery = 2 * time.Second
	// dataEvery is how often a run that waits for data looks again.
	dataEvery = 500 * time.Millisecond
	// sessionPatience is how long a session waits for room.
	sessionPatience = 30 * time.Second
	// unreachableLimit is how long a run that must end waits for an unreachable node. Then it counts as interrupted.
	unreachableLimit = time.Minute
)

func equal(a, b *core.TaskRun) bool { return reflect.DeepEqual(a, b) }

// advance takes the next step of a run. blocked says which other run must end first; empty: none.
func (s *step) advance(run *core.TaskRun, blocked string) {
	if run.State.Over() {
		return
	}
	run.Attempts = slices.Clone(run.Attempts) // the view keeps its own
	last := run.Attempt()
	if last != nil && last.Result == nil {
		s.follow(run, last)
		if last.Result == nil {
			return
		}
	}
	switch {
	case last == nil && run.Cancel != "":
		run.WaitFor(core.WaitForOther, "cancelled before it began: "+run.Cancel)
		s.end(run, core.TaskCancelled)
	case last != nil && !s.mayRepeat(run, last):
		s.end(run, last.Result.State)
	case last != nil && !s.dispose(last.Instance):
		run.State = core.TaskWaiting
		run.WaitFor(core.WaitForOther, "the end of the previous attempt's instance")
	case last != nil && !core.IsFuture(last.Ended, s.now) && s.now.Before(last.Ended.Add(pauseAfter(len(run.Attempts)))):
		run.State = core.TaskWaiting
		run.WaitFor(core.WaitForOther, "its next attempt")
		s.wakeAt(last.Ended.Add(pauseAfter(len(run.Attempts))))
	case blocked != "":
		run.WaitFor(core.WaitForOther, blocked)
	case run.On != "":
		s.join(run)
	default:
		s.begin(run)
	}
}

func pauseAfter(attempts int) time.Duration { return retry.Delay(firstPause, lastPause, attempts) }

// mayRepeat reports whether another attempt may follow. It must not if the last one may still run on an unreachable
// node.
func (s *step) mayRepeat(run *core.TaskRun, last *core.TaskAttempt) bool {
	if last.Result.State != core.TaskFailed && last.Result.State != core.TaskInterrupted || run.Cancel != "" ||
		len(run.Attempts) > run.Retries {
		return false
	}
	inst, there := state.Instances.Get(s.tx, last.Instance)
	status, _ := state.InstanceStatuses.Get(s.tx, last.Instance)
	return !there || status.Phase.Over() || state.IsRemoved(s.tx, inst.Node)
}

// begin creates the instance of the next attempt, if there is room for it.
func (s *step) begin(run *core.TaskRun) {
	rev, ok := state.Revisions.Get(s.tx, core.RevisionID(run.Service, run.Revision))
	if !ok {
		run.WaitFor(core.WaitForOther, fmt.Sprintf("revision %d is gone", run.Revision))
		s.end(run, core.TaskFailed)
		return
	}
	if busy := awaitedData(s.tx, run, &rev.Spec); busy != "" {
		run.WaitFor(core.WaitForOther, "the moment when "+busy)
		s.wakeAt(s.now.Add(dataEvery))
		return
	}
	ledger := place.NewLedger()
	for id, inst := range state.Instances.All(s.tx) {
		ledger.Set(id, planning.Claim(s.tx, &inst))
	}
	request := planning.Request(s.tx, run.Service, run.Revision, 1, &rev.Spec)
	request.Avoid = failedNodes(s.tx, run)
	keys, why := ledger.Place(request, planning.ComputeTargets(s.tx))
	if len(keys) == 0 {
		if !run.AwaitsRoom() { // its details change with every other service
			run.WaitFor(core.WaitForRoom, "room: "+why)
		}
		patience := run.Timeout
		if run.Terminal { // a user waits
			patience = min(patience, core.Duration(sessionPatience))
		}
		late := run.Created.Add(patience.Std())
		if !s.now.Before(late) && (run.Terminal || !planning.AwaitsShutdown(s.tx, run.Service, &rev.Spec)) {
			run.WaitFor(core.WaitForOther, fmt.Sprintf("it could not begin within %s; missing: %s", patience, run.Waiting))
			s.end(run, core.TaskFailed)
			return
		}
		s.wakeAt(s.now.Add(roomEvery))
		return
	}
	planning.PutVolumes(s.tx, run.Service, keys[0].Node, &rev.Spec, s.now)
	s.startAttempt(run, core.Instance{Node: keys[0].Node, Driver: keys[0].Driver, Target: keys[0].Name})
}

// startAttempt writes the instance of the next attempt. at has its place.
func (s *step) startAttempt(run *core.TaskRun, at core.Instance) {
	id := core.TaskInstanceID(run.Service, planning.RandomText())
	for state.Instances.Seq(s.tx, id) != 0 {
		id = core.TaskInstanceID(run.Service, planning.RandomText())
	}
	state.Instances.Put(s.tx, id, core.Instance{
		Format: core.Format, ID: id, Service: run.Service, Revision: run.Revision,
		Node: at.Node, Driver: at.Driver, Target: at.Target, Desired: core.DesiredRun, Created: s.now,
		Run: run.ID(), AllVolumes: run.AllVolumes, Joins: at.Joins,
	})
	run.Attempts = append(run.Attempts, core.TaskAttempt{Instance: id, Node: at.Node, Begun: s.now})
	run.State = core.TaskRunning
	run.WaitFor(core.WaitForOther, "")
	s.wakeAt(s.now.Add(run.Timeout.Std()))
}

// awaitedData names the job on volumes that must end before a task begins; empty: none. In a copy, a migration must not
// run against a database whose data is about to be replaced.
func awaitedData(r state.Reader, run *core.TaskRun, spec *core.Spec) string {
	for _, needed := range append(state.Needs(spec), run.Service) {
		if state.IsBeingFilled(r, needed) {
			return needed + " has the data of its original"
		}
	}
	if source := state.ReplacedSource(r, run.Service, spec.Volumes...); source != "" {
		return source + " is restored"
	}
	if run.AllVolumes {
		return state.VolumeJobsBusy(r, run.Service)
	}
	return state.SharedVolumesBusy(r, run.Service, spec.Volumes)
}

// failedNodes returns the nodes on which the latest attempt of a run's task has failed, in this run or a stored one.
func failedNodes(r state.Reader, run *core.TaskRun) (nodes []string) {
	attempts := slices.Clone(run.Attempts)
	for id, other := range state.TaskRuns.By(r, state.ByService, run.Service) {
		if other.Task == run.Task && id != run.ID() {
			attempts = append(attempts, other.Attempts...)
		}
	}
	slices.SortStableFunc(attempts, func(a, b core.TaskAttempt) int { return b.Begun.Compare(a.Begun) })
	seen := map[string]bool{}
	for i := range attempts {
		a := &attempts[i]
		if !seen[a.Node] && a.Result != nil && a.Result.State == core.TaskFailed {
			nodes = append(nodes, a.Node)
		}
		seen[a.Node] = true
	}
	return nodes
}

// follow checks the running attempt, and ends it after its timeout or if the run was cancelled.
func (s *step) follow(run *core.TaskRun, a *core.TaskAttempt) {
	inst, there := state.Instances.Get(s.tx, a.Instance)
	status, _ := state.InstanceStatuses.Get(s.tx, a.Instance)
	switch {
	case !there:
		s.interrupt(a, "its instance is gone")
		return
	case status.Phase.Over():
		s.judge(run, a, &status)
		return
	case state.IsRemoved(s.tx, inst.Node):
		s.interrupt(a, "node "+inst.Node+" was removed from the cluster")
		return
	}
	if a.Running.IsZero() && status.Phase >= core.InstanceRunning {
		a.Running = status.Updated
	}
	since := a.Begun
	switch {
	case !a.Running.IsZero():
		since = a.Running
	case status.Adoption != nil && state.WhyUnavailable(s.tx, inst.Node, core.NodeDown) == "":
		since = cmp.Or(status.Adoption.Ended, s.now) // the copy of its data does not count
	}
	switch end := since.Add(run.Timeout.Std()); {
	case inst.Desired == core.DesiredDestroy:
		s.checkUnreachable(a, &inst)
	case run.Cancel != "":
		s.setDesired(&inst, core.DesiredDestroy, run.Cancel)
		s.wakeAt(s.now.Add(unreachableLimit))
	case s.hasLostMember(&inst):
		s.setDesired(&inst, core.DesiredDestroy, "its member stops")
	case !s.now.Before(end):
		a.TimedOut = true
		s.setDesired(&inst, core.DesiredDestroy, "took longer than "+run.Timeout.String())
		s.wakeAt(s.now.Add(unreachableLimit))
	default:
		s.wakeAt(end)
	}
}

// checkUnreachable ends an attempt that must end, if its node has been unreachable for too long. The instance ends when
// the node answers again.
func (s *step) checkUnreachable(a *core.TaskAttempt, inst *core.Instance) {
	node, _ := state.NodeStatuses.Get(s.tx, inst.Node)
	if end := inst.Drain.Add(unreachableLimit); s.now.Before(end) {
		s.wakeAt(end)
	} else if node.State == core.NodeUnreachable || node.State == core.NodeDown {
		s.interrupt(a, "node "+inst.Node+" is "+node.Text())
	}
}

func (s *step) interrupt(a *core.TaskAttempt, why string) {
	a.Ended = s.now
	a.Result = &core.TaskResult{
		State: core.TaskInterrupted, Message: "interrupted: " + why + "; it is unknown whether the command was complete",
	}
}

// judge sets the result of an attempt whose instance has ended.
func (s *step) judge(run *core.TaskRun, a *core.TaskAttempt, status *core.InstanceStatus) {
	if a.Running.IsZero() && status.Exit != nil {
		a.Running = a.Begun
	}
	said := core.Failure{Message: "ended"}
	if status.Failure != nil {
		said = *status.Failure
	}
	result := core.TaskResult{State: core.TaskFailed, Message: said.Message, Logs: said.Logs}
	switch exit := status.Exit; {
	case exit != nil:
		if exit.Signal == "" {
			result.Code = &exit.Code
		}
		if exit.Signal == "" && exit.Code == 0 {
			result.State = core.TaskSucceeded
		}
	case status.Phase == core.InstanceGone && a.TimedOut:
		result.Message = "did not end within " + run.Timeout.String()
	case status.Phase == core.InstanceGone && run.Cancel != "":
		result.State, result.Message = core.TaskCancelled, "cancelled: "+run.Cancel
	case status.Phase == core.InstanceGone && run.On != "":
		result.State, result.Message = core.TaskInterrupted, "interrupted: "+run.Service+" has stopped"
	case said.Permanent: // the instance was never created
	default:
		s.interrupt(a, said.Message)
		a.Result.Logs = said.Logs
		return
	}
	a.Ended, a.Result = s.now, &result
}

// end stores the result of a run, and counts it.
func (s *step) end(run *core.TaskRun, how core.TaskRunState) {
	run.State, run.Ended = how, s.now
	if run.Attempt() != nil {
		run.WaitFor(core.WaitForOther, "")
	}
	if run.Terminal {
		return
	}
	t := s.taskObject(run.Task)
	s.forgetFutureResults(&t)
	switch how {
	case core.TaskSucceeded:
		t.Succeeded, t.LastSuccess = t.Succeeded+1, s.now
	case core.TaskFailed, core.TaskInterrupted:
		t.Failed, t.LastFailure = t.Failed+1, s.now
	default: // cancelled
		return
	}
	s.putTask(&t)
}
