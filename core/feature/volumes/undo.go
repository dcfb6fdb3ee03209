package volumes

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// The data that a restore replaces becomes a snapshot, which undoes the restore. If the restore renames the data, that
// snapshot has no steps of its own.

// acceptRestoreStep takes the report of a node about a restore.
func (s *step) acceptRestoreStep(r *core.VolumeRestore, status *core.VolumeStatus) {
	r.State, r.Failure = status.State, status.Failure
	switch {
	case r.State == core.VolumeReady && status.CannotRename:
		r.Renames = false // the snapshot is copied then, as any other
	case r.State == core.VolumeReady:
		r.UsesUp = status.UsesUp
	case r.State == core.VolumeRestored:
		s.setAside = status.Volumes
	}
}

// followRestore gives a snapshot the state that results from the restore of its service.
func (s *step) followRestore(v *core.VolumeSnapshot) {
	if !v.Renamed || v.State.Over() {
		return
	}

	before := *v
	switch r, _ := state.VolumeRestores.Get(s.tx, s.service); {
	case r.Saved != v.Name:
		v.State, v.Ended, v.Failure = core.VolumeFailed, s.now, "another restore has followed"
	case r.State == core.VolumeFailed:
		v.State, v.Ended, v.Failure = core.VolumeFailed, s.now, "its restore has failed: "+r.Failure
	case !r.Renames:
		v.Renamed = false
	case r.State == core.VolumeReady:
		v.State = core.VolumeReady
	case r.State == core.VolumeRestoring:
		v.State = core.VolumeSaving
	case r.State == core.VolumeRestored:
		v.State, v.Ended, v.Volumes = core.VolumeSaved, s.now, s.setAside
	}
	if v.State == before.State && v.Renamed {
		return
	}

	hasStopped := v.State == core.VolumeSaving || v.State == core.VolumeSaved
	if hasStopped && v.Taken.IsZero() {
		v.Taken = s.now
	}
	state.VolumeSnapshots.Put(s.tx, v.ID(), *v)
}

// removeUsedUp ends the snapshot whose directories a restore has made its volumes.
func (s *step) removeUsedUp(r *core.VolumeRestore) {
	if from, exists := state.VolumeSnapshots.Get(s.tx, state.VolumeSnapshotName(r)); exists && r.UsesUp {
		from.State = core.VolumeRemoving
		state.VolumeSnapshots.Put(s.tx, from.ID(), from)
	}
}

// forgetUnfinished deletes only the record of a snapshot whose restore has failed. If that has stopped halfway, the
// snapshot has the only former data (I15). Its node then lists it again, as data that is set aside.
func (s *step) forgetUnfinished(v *core.VolumeSnapshot) {
	_, isNeeded := state.RestoreUsing(s.tx, v)
	isAwaited := v.Rollout != "" && v.Rollout == state.CurrentRollout(s.tx, s.service)
	if !isNeeded && !isAwaited {
		state.VolumeSnapshots.Delete(s.tx, v.ID())
	}
}

// whyNotFetched returns why a restore in place will never get its data; empty: it has it, or may get it.
func (s *step) whyNotFetched(r *core.VolumeRestore) string {
	if !r.AwaitsFetch() {
		return ""
	}

	switch t, exists := state.BackupTransfers.Get(s.tx, r.InPlace); {
	case !exists:
		return "the job that fetches its data has ended"
	case t.State == core.TransferFailed:
		return t.Failure
	}
	return ""
}
