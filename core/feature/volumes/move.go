package volumes

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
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
	if !m.IsActive() {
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
	if m.State == core.VolumeWaiting && deploy.CurrentRollout(s.tx, s.service) != "" {
		return // the report stays until the rollout has ended
	}
	status, done := s.takeStatus(m.To, m.Name)
	if status.Progress != nil {
		m.Progress = *status.Progress
	}
	switch {
	case !done:
		if why := whyUnavailable(s.tx, m.From, intolerable(m)); why != "" {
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
	svc, _ := state.Services.Get(s.tx, s.service)
	target, _ := state.Nodes.Get(s.tx, m.To)
	switch {
	case target.Shutdown != nil:
		return "node " + m.To + " shuts down"
	case !slices.Equal(m.Volumes, volumesOn(s.tx, s.service, m.From)):
		return "the service has other volumes now"
	case m.IsSwitching() && svc.Rollouts != m.Rollouts && svc.Rollouts != 0:
		return "rollout " + core.RolloutID(s.service, svc.Rollouts) + " has begun"
	case m.State == core.VolumeSending && state.HasWriter(s.tx, s.service):
		return "an instance has started while the data was copied"
	case m.State == core.VolumeReady:
		return cmp.Or(whyUnavailable(s.tx, m.To, intolerable(m)), whyUnavailable(s.tx, m.From, intolerable(m)),
			s.whyNotPrepared(m, &svc))
	}
	return whyUnavailable(s.tx, m.To, intolerable(m))
}

// whyNotPrepared returns why the target has no instance that could start; empty: it has one, or may get one.
func (s *step) whyNotPrepared(m *core.VolumeMove, svc *core.Service) string {
	if svc.Unplaced != nil && !svc.Unplaced.Since.Before(m.Ready) {
		return "the next instance has no place: " + svc.Unplaced.Reason
	}
	if b := svc.Backoff; b != nil && b.Until.After(m.Ready) && slices.Contains(b.AvoidedNodes(), m.To) {
		return "the next instance has failed: " + b.Reason
	}
	return ""
}

// beginSwitch lets the planner prepare the next instance on the target, if that still can run the service.
func (s *step) beginSwitch(m *core.VolumeMove) {
	if _, err := (planning.Move{Service: s.service, From: m.From, To: m.To}).Target(s.tx); err != nil {
		s.failMove(m, err.Message)
		return
	}
	svc, exists := state.Services.Get(s.tx, s.service)
	if exists {
		svc.Backoff = nil // earlier failures must neither delay the next instance nor count against the target
		state.Services.Put(s.tx, s.service, svc)
	}
	m.State, m.Ready, m.Rollouts = core.VolumeReady, s.now, svc.Rollouts
	s.putMove(m, core.VerbVolumeReady, "node "+m.To+" has a first copy")
}

func moveReason(m *core.VolumeMove) string { return "its data moves to node " + m.To }

// stopForMove asks for the replacement of the instance, and begins the last copy when it has ended.
func (s *step) stopForMove(m *core.VolumeMove) {
	for id, inst := range state.Instances.By(s.tx, state.ByService, s.service) {
		switch {
		case inst.Run != "" || inst.Node == m.To:
		case inst.Desired == core.DesiredRun && inst.Reason == "":
			inst.Reason = moveReason(m)
			state.Instances.Put(s.tx, id, inst)
			s.tx.Describe(core.VerbInstanceReplace, inst.Reason)
		case inst.Desired != core.DesiredRun && !inst.Waits && m.Stopped.IsZero():
			m.Stopped = s.now
			s.putMove(m, core.VerbVolumeUpdate, id+" stops")
		}
	}
	if !state.HasWriter(s.tx, s.service) {
		s.guardService()
		m.State = core.VolumeSending
		s.putMove(m, core.VerbVolumeSend, "no instance uses the data")
	}
}

// switchVolumes gives the volumes to the target. The higher numbers make the old node delete its directories.
func (s *step) switchVolumes(m *core.VolumeMove) {
	s.guardService()
	for _, c := range m.Volumes {
		vol, _ := state.Volumes.Get(s.tx, core.VolumeID(s.service, c.Name))
		vol.Node, vol.Restored, vol.Former, vol.Arrives = m.To, true, nil, m.Name
		vol.Removed, vol.Number = vol.Number, vol.Number+1
		state.Volumes.Put(s.tx, vol.ID(), vol)
	}
	m.State, m.Ended = core.VolumeMoved, s.now
	state.VolumeStatuses.Delete(s.tx, m.ProgressID())
	s.putMove(m, core.VerbVolumeMoved, fmt.Sprintf("from node %s to node %s", m.From, m.To))
}

// noteResumed stores when the service serves again after a move.
func (s *step) noteResumed(m *core.VolumeMove) {
	if m.Stopped.IsZero() || !m.Resumed.IsZero() || state.IsAbsent(s.tx, s.service, nil) {
		return
	}
	m.Resumed = s.now
	s.putMove(m, core.VerbVolumeUpdate, "the service runs on node "+m.To)
}

// failMove ends a move. An instance that still serves stays. One that waits on the target is dropped, so that the
// planner starts the next one beside the data.
func (s *step) failMove(m *core.VolumeMove, why string) {
	for id, inst := range state.Instances.By(s.tx, state.ByService, s.service) {
		switch {
		case !m.IsSwitching() || inst.Run != "" || inst.Desired != core.DesiredRun:
			continue
		case inst.Node == m.To:
			inst.Reason = "its data stays on node " + m.From
		case inst.Reason == moveReason(m):
			inst.Reason = ""
		}
		state.Instances.Put(s.tx, id, inst)
	}
	if svc, exists := state.Services.Get(s.tx, s.service); exists && m.IsSwitching() {
		svc.Backoff, svc.Unplaced = nil, nil // they are about the target
		state.Services.Put(s.tx, s.service, svc)
	}
	m.State, m.Ended, m.Failure = core.VolumeFailed, s.now, why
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
