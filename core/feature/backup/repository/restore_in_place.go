package repository

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// A restore in place is for a disk without room for the current and the fetched data. The restore of its volumes begins
// before the fetch, so that it stops their users and lets none start.

// checkInPlace returns why a request cannot be in place.
func checkInPlace(r state.Reader, service string, want *core.BackupRestoreRequest) error {
	switch {
	case !want.InPlace:
		return nil
	case want.IfMissing:
		return core.Errorf(core.CodeInvalid, "in_place deletes data, and if_missing keeps it: set only one")
	case state.EnsembleNamed(r, service) != nil:
		return core.Errorf(core.CodeUnsupported, "ensemble %s cannot be restored in place", service).
			WithHint("free some room on the nodes of its members, and restore without -in-place")
	}
	return state.CheckLevel(r, "a restore in place", core.LevelWhole)
}

// stopForFetch lets the node delete the current data, when the sources are fetched and no instance uses the volumes.
func (s *step) stopForFetch(tx *state.Tx, meta core.Meta) error {
	isFetching := func(state core.TransferState) bool {
		return state == core.TransferWaiting || state == core.TransferFetching
	}

	switch {
	case hasFailedTransfer(tx, s.job):
		return failed(otherPartFailed)
	case s.hasSource(tx, isFetching): // on another node
		return nil
	case s.t.Local == "":
		return s.beginRestore(tx, meta)
	}
	return s.awaitRestore(tx, core.VolumeRestoring, core.TransferFetching)
}

// handOverFetched lets the restore that waits for the transfer continue.
func (s *step) handOverFetched(tx *state.Tx) error {
	restore, _ := state.VolumeRestores.Get(tx, s.t.Service)
	if restore.Name != s.t.Local || !restore.IsActive() {
		return s.awaitRestore(tx, core.VolumeRestored, core.TransferDone)
	}

	restore.Fetched = s.t.Name()
	state.VolumeRestores.Put(tx, s.t.Service, restore)
	return nil
}

// hasDiscarded reports whether the node of a running transfer may have deleted the current data.
func hasDiscarded(t *core.BackupTransfer) bool {
	after := []core.TransferState{core.TransferFetching, core.TransferFetched, core.TransferRestoring}
	return t.InPlace && slices.Contains(after, t.State)
}
