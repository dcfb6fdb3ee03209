package volumes

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// A move has three steps. The target copies the data while the service runs (waiting). The next instance is prepared on
// the target, and the old one stops (ready). The target copies what has changed (sending). Then one transaction gives
// the volumes to the target. Whatever fails before that leaves the volumes where they were.

// advanceMove does the next step of a move, if that can be done now.
func (s *step) advanceMove(m *core.VolumeMove) {
	if m.State == core.VolumeMoved {
		s.noteResumed(m)
	}
	if !m.IsActive() || m.State == core.VolumeFencing {
		return
	}
	if why := s.obstacle(m); why != "" {
		s.failMove(m, why)
		return
	}
	if m.State == core.VolumeReady {
		s.stopForMove(m)
		return
	}
	if m.State == core.VolumeWaiting && s.awaitCalm(m) {
		return // the report stays
	}
	status, done := s.takeStatus(m.To, m.Name)
	if status.Progress != nil {
		m.Progress = *status.Progress
	}
	m.Comparison = s.noteDifferences(m.To, status.Comparison)
	switch {
	case !done:
		if why := state.WhyUnavailable(s.tx, m.From, intolerable(m)); why != "" {
			s.failMove(m, why)
		}
	case status.State == core.VolumeReady:
		s.beginSwitch(m)
	case status.State == core.VolumeMoved:
		s.switchVolumes(m)
	default:
		s.failMove(m, status.Failure)
	}
}

// awaitCalm reports whether a rollout or a task must end before the instances stop, and stores which.
func (s *step) awaitCalm(m *core.VolumeMove) bool {
	awaits := ""
	if run := runningTask(s.usersOf(m)); run != "" {
		awaits = "task " + run
	}
	for _, service := range m.Services() {
		if id := state.CurrentRollout(s.tx, service); id != "" {
			awaits = "rollout " + id
		}
	}
	if awaits != m.Awaits {
		m.Awaits = awaits
		s.putMove(m, core.VerbVolumeUpdate, "the move waits for "+cmp.Or(awaits, "its copy"))
	}
	return awaits != ""
}

// usersOf returns the instances that have volumes of a move, on both nodes.
func (s *step) usersOf(m *core.VolumeMove) (users []state.DataUser) {
	for _, v := range m.Volumes {
		users = append(users, state.DataUsers(s.tx, v.Service, state.OnlyVolume(v.Name))...)
	}
	slices.SortFunc(users, func(a, b state.DataUser) int { return cmp.Compare(a.ID, b.ID) })
	return slices.CompactFunc(users, func(a, b state.DataUser) bool { return a.ID == b.ID })
}

// intolerable returns the state of a node that fails a move. The first copy outlasts a short absence. Later, requests
// wait.
func intolerable(m *core.VolumeMove) core.NodeState {
	if m.IsSwitching() {
		return core.NodeUnreachable
	}
	return core.NodeDown
}

// obstacle returns why a move must fail, even if the target has all the data; empty: it need not.
func (s *step) obstacle(m *core.VolumeMove) string {
	target, _ := state.Nodes.Get(s.tx, m.To)
	switch {
	case target.Shutdown != nil:
		return "node " + m.To + " shuts down"
	case !slices.Equal(m.Volumes, volumesOn(s.tx, m.Services(), m.From)):
		return "the service has other volumes now"
	case m.State == core.VolumeSending && len(state.Started(s.usersOf(m))) > 0:
		return "an instance has started while the data was copied"
	}
	why := state.WhyUnavailable(s.tx, m.To, intolerable(m))
	if m.State == core.VolumeReady {
		why = cmp.Or(why, state.WhyUnavailable(s.tx, m.From, intolerable(m)))
	}
	for _, service := range m.Services() {
		why = cmp.Or(why, s.obstacleOf(m, service))
	}
	return why
}

// obstacleOf returns why one of its services fails a move; empty: it does not.
func (s *step) obstacleOf(m *core.VolumeMove, service string) string {
	for _, member := range state.VolumeGroup(s.tx, service) {
		if !slices.Contains(m.Services(), member) {
			return "service " + member + " shares the volumes now"
		}
	}
	switch svc, _ := state.Services.Get(s.tx, service); {
	case m.IsSwitching() && svc.Rollouts != m.Rollouts[service] && svc.Rollouts != 0:
		return "rollout " + core.RolloutID(service, svc.Rollouts) + " has begun"
	case m.State == core.VolumeReady:
		return s.whyNotPrepared(m, &svc)
	}
	return ""
}

// whyNotPrepared returns why the target has no instance that could start; empty: it has one, or may get one.
func (s *step) whyNotPrepared(m *core.VolumeMove, svc *core.Service) string {
	if svc.Unplaced != nil && !svc.Unplaced.Since.Before(m.Ready) {
		return "the next instance of " + svc.Name + " has no place: " + svc.Unplaced.Reason
	}
	if b := svc.Backoff; b != nil && b.Until.After(m.Ready) && slices.Contains(b.AvoidedNodes(), m.To) {
		return "the next instance of " + svc.Name + " has failed: " + b.Reason
	}
	return ""
}

// beginSwitch lets the planner prepare the next instance on the target, if that still can run the service.
func (s *step) beginSwitch(m *core.VolumeMove) {
	if _, err := (planning.Move{Service: s.service, From: m.From, To: m.To}).Target(s.tx); err != nil {
		s.failMove(m, err.Message)
		return
	}
	s.guardData(s.service)
	s.clearBackoff(m.Services()) // earlier failures must neither delay the next instance nor count against the target
	m.State, m.Ready, m.Rollouts = core.VolumeReady, s.now, map[string]int{}
	for _, service := range m.Services() {
		svc, _ := state.Services.Get(s.tx, service)
		m.Rollouts[service] = svc.Rollouts
	}
	s.putMove(m, core.VerbVolumeReady, "node "+m.To+" has a first copy")
}

func needOfMove(m *core.VolumeMove) need {
	return need{job: m.Job(), why: "its data moves to node " + m.To}
}

// stopForMove asks for the replacement of the instances, stops them when all successors are prepared, and begins the
// last copy when they have ended.
func (s *step) stopForMove(m *core.VolumeMove) {
	old := slices.DeleteFunc(s.usersOf(m), func(u state.DataUser) bool { return u.Node == m.To })
	s.replaceUsers(old, needOfMove(m))
	started, arePrepared := state.Started(old), true
	for _, user := range started {
		svc, _ := state.Services.Get(s.tx, user.Service)
		if user.Run != "" || user.Revision != svc.Active || svc.Deleting {
			continue
		}
		arePrepared = arePrepared && s.countPrepared(user.Service, m.To) >= svc.Count
		if user.Desired != core.DesiredRun && m.Stopped.IsZero() {
			m.Stopped = s.now
			s.putMove(m, core.VerbVolumeUpdate, user.ID+" stops")
		}
	}
	switch {
	case len(started) == 0:
		s.guardData(s.service)
		m.State = core.VolumeSending
		s.putMove(m, core.VerbVolumeSend, "no instance uses the data")
	case arePrepared:
		s.stopUsers(started, needOfMove(m))
	}
}

// countPrepared returns how many instances of a service can start at once on a node.
func (s *step) countPrepared(service, node string) (n int) {
	for id, inst := range state.Instances.By(s.tx, state.ByService, service) {
		status, _ := state.InstanceStatuses.Get(s.tx, id)
		if inst.Node == node && inst.Waits && inst.Desired == core.DesiredRun && status.Prepared && !status.Phase.Over() {
			n++
		}
	}
	return n
}

// switchVolumes gives the volumes to the target. The old node deletes its directories when it has seen the data in
// enough other places.
func (s *step) switchVolumes(m *core.VolumeMove) {
	s.guardData(s.service)
	s.keepOldSide(m)

	_, hasCopies := state.ReplicatedOf(s.tx, s.service)
	needsOrder := !canSetAside(s.tx, m.From) && !hasCopies
	m.State, m.Ended = core.VolumeMoved, s.now
	for _, c := range m.Volumes {
		vol := movedVolume(s.tx, m, c)
		if needsOrder {
			vol.Removed = c.Number
		}
		state.Volumes.Put(s.tx, vol.ID(), vol)
	}

	state.VolumeStatuses.Delete(s.tx, m.ProgressID())
	s.putMove(m, core.VerbVolumeMoved, fmt.Sprintf("from node %s to node %s", m.From, m.To))
}

// maxHandovers limits the past of a volume. A node that was away for longer sets its data aside.
const maxHandovers = 16

// movedVolume returns a volume as it is on the target of a move.
func movedVolume(r state.Reader, m *core.VolumeMove, name core.VolumeName) core.Volume {
	vol, _ := state.Volumes.Get(r, name.ID())
	handover := state.Handover(m, vol.Number)
	if !state.KnowsComparisons(r, m.From) { // such a node sets its directory aside only after a failover
		handover.Failover = true
	}

	past := append(state.Handovers(r, &vol), handover)
	vol.Past = &core.VolumePast{Handovers: past[max(0, len(past)-maxHandovers):]}
	vol.Node, vol.Restored, vol.Former, vol.Arrives = m.To, true, nil, m.Name
	vol.Reverted = nil
	vol.Number++
	return vol
}

// noteResumed stores when the service serves again after a move.
func (s *step) noteResumed(m *core.VolumeMove) {
	isAbsent := func(service string) bool { return state.IsAbsent(s.tx, service, nil) }
	if !m.IsResuming() || slices.ContainsFunc(m.Services(), isAbsent) {
		return
	}
	m.Resumed = s.now
	s.putMove(m, core.VerbVolumeUpdate, "the service runs on node "+m.To)
}

// failMove ends a move. An instance that still serves stays. One that waits on the target is dropped, so that the
// planner starts the next one beside the data.
func (s *step) failMove(m *core.VolumeMove, why string) {
	for _, inst := range s.usersOf(m) {
		switch {
		case !m.IsSwitching() || inst.Run != "" || inst.Interrupted || inst.Desired != core.DesiredRun:
			continue
		case inst.Node == m.To:
			inst.AskReplacement("its data stays on node " + m.From)
		case inst.IsReplacedForMove(m):
			inst.AskReplacement("")
		}
		state.Instances.Put(s.tx, inst.ID, inst.Instance)
	}
	for _, service := range m.Services() {
		if svc, exists := state.Services.Get(s.tx, service); exists && m.IsSwitching() {
			svc.Backoff, svc.Unplaced = nil, nil // they are about the target
			state.Services.Put(s.tx, service, svc)
		}
	}
	m.State, m.Ended, m.Failure = core.VolumeFailed, s.now, why
	s.deleteReports(m)
	state.VolumeStatuses.Delete(s.tx, m.ProgressID())
	state.VolumeStatuses.Delete(s.tx, core.VolumeStatusID(m.To, s.service, m.Name))
	state.VolumeMoves.Put(s.tx, s.service, *m)
	if !m.Cancelled {
		s.tx.Describe(core.VerbVolumeFailed, why)
	}
}

func (s *step) putMove(m *core.VolumeMove, verb core.Verb, reason string) {
	state.VolumeMoves.Put(s.tx, s.service, *m)
	s.tx.Describe(verb, reason)
}
