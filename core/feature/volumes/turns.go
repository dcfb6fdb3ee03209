package volumes

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// restartPatience is how long a snapshot that must stop a member waits for other members that are not ready. A backup
// of all services may be waiting for it.
const restartPatience = 10 * time.Minute

// awaitsTurn reports whether the snapshot of a member of an ensemble must not advance. One that replaces the instance
// waits at the gate of the planner instead, and only fails here.
func (s *step) awaitsTurn(v *core.VolumeSnapshot) bool {
	if v.State != core.VolumeWaiting && v.State != core.VolumeReady {
		return false
	}
	e := planning.Turns(s.tx, s.service)
	if e == nil {
		return false
	}

	if v.Live && v.State == core.VolumeWaiting {
		if e.FreezeWaits(s.now) != "" {
			return true
		}
		if state.VolumeStatuses.Seq(s.tx, core.VolumeStatusID(v.Node, s.service, v.Name)) != 0 { // it takes the turn now
			planning.GuardMembers(s.tx, s.service)
		}
		return false
	}

	stopsMember := !v.Live && v.Rollout == "" && !v.PrecedesRestore()
	if !stopsMember || !e.Self.Ready {
		return false
	}
	for _, m := range e.Others {
		isHopeless := m.Lost || s.now.Sub(v.Created) > restartPatience && !state.HasVolumeJob(s.tx, m.Service)
		if !m.Ready && !m.IsGivenUp() && isHopeless {
			s.keepUsers(v)
			s.endVolumeSnapshot(v, core.VolumeFailed, s.service+" cannot stop for it, because "+m.Awaited())
			return true
		}
	}
	return false
}

// keepUsers takes back the replacements that a snapshot has asked for.
func (s *step) keepUsers(v *core.VolumeSnapshot) {
	for _, user := range state.DataUsers(s.tx, s.service, v.Has) {
		if user.Desired == core.DesiredRun && user.IsReplacedForSnapshot(v) {
			user.AskReplacement("")
			state.Instances.Put(s.tx, user.ID, user.Instance)
		}
	}
}

func needOfSnapshot(v *core.VolumeSnapshot) need {
	return need{job: v.Job(), why: "snapshot " + v.ID() + " of its data"}
}
