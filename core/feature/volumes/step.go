package volumes

import (
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// step advances the snapshots and the restore of one service in one transaction. It reads only objects of the store.
type step struct {
	tx      *state.Tx
	service string
	now     time.Time
	// leadsSince is when this leader began to watch the nodes; zero in a command.
	leadsSince time.Time
	// setAside has the sizes of the data that a restore has just renamed.
	setAside []core.VolumeCopy
}

func (s *step) run() {
	all := state.SnapshotsInOrder(s.tx, s.service)
	for i := range all {
		s.advanceVolumeSnapshot(&all[i])
		if v := &all[i]; v.Live && !v.Released && v.State.Over() {
			s.runTasksAfter(v)
		}
	}
	restore, there := state.VolumeRestores.Get(s.tx, s.service)
	if there && !restore.State.Over() {
		s.advanceRestore(&restore)
	}
	if restore.Member.Held {
		s.advanceMembers(&restore)
	}
	for i := range all {
		s.followRestore(&all[i])
	}
	s.prune(all)
	move, _ := state.VolumeMoves.Get(s.tx, s.service)
	s.advanceMove(&move)
}

// takeStatus returns what a node has reported about a snapshot or restore, and deletes the report. It returns false if
// the node has not finished the current step.
func (s *step) takeStatus(node, job string) (core.VolumeStatus, bool) {
	id := core.VolumeStatusID(node, s.service, job)
	status, there := state.VolumeStatuses.Get(s.tx, id)
	if there {
		state.VolumeStatuses.Delete(s.tx, id)
		return status, true
	}
	if state.IsRemoved(s.tx, node) || state.Nodes.Seq(s.tx, node) == 0 {
		return core.VolumeStatus{State: core.VolumeFailed, Failure: "node " + node + " is not in the cluster any more"}, true
	}
	return status, false
}

// advanceVolumeSnapshot does the next step of a snapshot, if that can be done now.
func (s *step) advanceVolumeSnapshot(v *core.VolumeSnapshot) {
	if v.Renamed && !v.State.Over() { // see followRestore
		if why := s.obsoleteReason(v); why != "" && v.State == core.VolumeReady {
			s.endVolumeSnapshot(v, core.VolumeFailed, why)
		}
		return
	}
	if why := state.WhyUnavailable(s.tx, v.Node, core.NodeDown); why != "" && !v.State.Over() {
		state.VolumeStatuses.Delete(s.tx, core.VolumeStatusID(v.Node, s.service, v.Name))
		s.endVolumeSnapshot(v, core.VolumeFailed, why)
		return
	}
	if s.awaitsTurn(v) {
		return
	}
	switch v.State {
	case core.VolumeReady:
		if v.Live {
			s.prepareLive(v)
		} else if why := s.obsoleteReason(v); why != "" {
			s.endVolumeSnapshot(v, core.VolumeFailed, why)
		} else if s.freeData(v.Has, needOfSnapshot(v)) {
			v.State, v.Taken = core.VolumeSaving, s.now
			s.putVolumeSnapshot(v, core.VerbVolumeSave, "no instance uses the data")
		}
	case core.VolumeWaiting, core.VolumeSaving, core.VolumeAbandoned:
		status, done := s.takeStatus(v.Node, v.Name)
		switch {
		case !done:
		case status.State == core.VolumeReady:
			s.acceptReady(v, &status)
		case status.State == core.VolumeSaved && v.Live && s.isDisturbed(v):
			s.endVolumeSnapshot(v, core.VolumeFailed, "an instance has started or ended while the data was copied")
		case status.State == core.VolumeSaved:
			s.acceptCopy(v, &status)
			s.endVolumeSnapshot(v, core.VolumeSaved, "")
		default:
			s.endVolumeSnapshot(v, core.VolumeFailed, status.Failure)
		}
	case core.VolumeRemoving:
		if _, done := s.takeStatus(v.Node, v.Name); done && (v.Released || !v.Live) {
			state.VolumeSnapshots.Delete(s.tx, v.ID())
			s.tx.Describe(core.VerbVolumeForget, "snapshot "+v.ID()+" is deleted")
		}
	}
}

func (s *step) putVolumeSnapshot(v *core.VolumeSnapshot, verb core.Verb, reason string) {
	state.VolumeSnapshots.Put(s.tx, v.ID(), *v)
	s.tx.Describe(verb, reason)
}

// stateVerbs names the transactions that end a volume snapshot, or advance a restore.
var stateVerbs = map[core.VolumeState]core.Verb{
	core.VolumeReady:     core.VerbVolumeReady,
	core.VolumeSaved:     core.VerbVolumeSaved,
	core.VolumeRestoring: core.VerbVolumeRestoring,
	core.VolumeRestored:  core.VerbVolumeRestored,
	core.VolumeFailed:    core.VerbVolumeFailed,
}

func (s *step) endVolumeSnapshot(v *core.VolumeSnapshot, how core.VolumeState, why string) {
	v.State, v.Ended, v.Failure = how, s.now, why
	s.putVolumeSnapshot(v, stateVerbs[how], why)
}

// obsoleteReason returns why the snapshot of a rollout or an ensemble's restore is not needed any more; empty: it is.
func (s *step) obsoleteReason(v *core.VolumeSnapshot) string {
	restore, _ := state.VolumeRestores.Get(s.tx, s.service)
	if restore.Member.Ensemble != "" && restore.Saved == v.Name && restore.State == core.VolumeFailed {
		return "its restore has failed: " + restore.Failure
	}

	r, there := state.Rollouts.Get(s.tx, v.Rollout)
	if v.Rollout == "" || there && r.Phase < core.RolloutSwitching {
		return ""
	}
	return "rollout " + v.Rollout + " has ended before the new revision started"
}

// advanceRestore does the next step of a restore, if that can be done now.
func (s *step) advanceRestore(r *core.VolumeRestore) {
	before := *r
	reason := ""
	// Once the node replaces the data, only it knows which data the volumes have. So that step waits for its return.
	needsNode := r.State != core.VolumeRestoring && r.Node != ""
	if why := state.WhyUnavailable(s.tx, r.Node, core.NodeDown); why != "" && needsNode {
		state.VolumeStatuses.Delete(s.tx, core.VolumeStatusID(r.Node, s.service, r.Name))
		r.State, r.Failure = core.VolumeFailed, why
	}
	if why := s.whyNotFetched(r); why != "" {
		state.VolumeStatuses.Delete(s.tx, core.VolumeStatusID(r.Node, s.service, r.Name))
		r.State, r.Failure = core.VolumeFailed, why
	}

	switch r.State {
	case core.VolumeReady:
		saved, there := state.VolumeSnapshots.Get(s.tx, core.VolumeSnapshotID(s.service, r.Saved))
		switch {
		case r.Saved != "" && (!there || saved.State == core.VolumeFailed):
			r.State, r.Failure = core.VolumeFailed, fmt.Sprintf("the data that it would replace is not saved: %s", saved.Failure)
		case s.undoState(r) != core.VolumeSaved:
		case r.Member.Held: // see advanceMembers
		case s.freeData(r.Has, need{why: "its data goes back to snapshot " + state.VolumeSnapshotName(r)}):
			r.State, reason = core.VolumeRestoring, "no instance uses the data"
		}
	case core.VolumeWaiting, core.VolumeRestoring:
		if status, done := s.takeStatus(r.Node, r.Name); done {
			s.acceptRestoreStep(r, &status)
		}
	}
	if r.State == before.State {
		return
	}
	if r.State.Over() {
		r.Ended, reason = s.now, r.Failure
	}
	if r.State == core.VolumeRestored {
		s.clearBackoff(state.VolumeGroup(s.tx, s.service)) // instances have failed with other data, or without any
		s.endRestoredLosses(r)
		s.removeUsedUp(r)
	}
	state.VolumeRestores.Put(s.tx, s.service, *r)
	s.tx.Describe(stateVerbs[r.State], reason)
}
