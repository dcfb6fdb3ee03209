package volumes

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// SaveForTransfer requests the snapshot that a backup sends, and returns its name. A freeze does not wait for a
// rollout, because a canary can take days. CodeUnavailable: other work on the volumes must end first.
func (f *Feature) SaveForTransfer(tx *state.Tx, meta core.Meta, t *core.BackupTransfer) (string, error) {
	s, err := f.planSnapshot(tx, meta, t.Service, t.Volumes)
	if err == nil {
		err = checkTurn(tx, t.Service, s.Frozen)
	}
	if err != nil {
		return "", err
	}
	s.Transfer, s.Purpose = t.ID(), core.PurposeBackup
	state.VolumeSnapshots.Put(tx, s.ID(), s)
	return s.Name, nil
}

// RestoreFetched is RestoreVolumes for data that a node has fetched from a backup, and returns the name of the restore.
// While no instance runs, it does not wait for a rollout, which may itself wait for the data. It writes nothing if it
// returns CodeUnavailable; after another error, tx must not be committed.
//
// For a transfer in place, call it before the fetch. The restore then stops the users, and waits for Fetched.
func (f *Feature) RestoreFetched(tx *state.Tx, meta core.Meta, backup string, t *core.BackupTransfer) (string, error) {
	if err := checkTurn(tx, t.Service, state.VolumesAtRest(tx, t.Service) || isRollingBack(tx, t.Service)); err != nil {
		return "", err
	}
	if err := checkUsersCanStop(tx, &core.VolumeRestore{Service: t.Service, Volumes: t.Volumes}); err != nil {
		return "", asBusy(err)
	}
	from := core.VolumeSnapshot{Service: t.Service, Name: backup, Node: t.Node, State: core.VolumeSaved}
	for _, name := range t.Volumes {
		from.Volumes = append(from.Volumes, core.VolumeCopy{Name: name})
	}
	if node := nodeAfterMove(tx, &from); node != "" {
		return "", core.Errorf(core.CodeConflict, "the volumes of %s have moved to node %s", t.Service, node).
			WithHint("restore again")
	}

	restore, err := f.newFetchedRestore(tx, meta, &from, t)
	if err != nil {
		return "", err
	}
	state.VolumeRestores.Put(tx, t.Service, restore)
	return restore.Name, nil
}

func (f *Feature) newFetchedRestore(
	tx *state.Tx, meta core.Meta, from *core.VolumeSnapshot, t *core.BackupTransfer,
) (core.VolumeRestore, error) {
	if t.InPlace {
		restore, _, err := f.claimVolumes(tx, meta, from, nil)
		restore.InPlace = t.ID()
		return restore, err
	}

	restore, _, err := f.restoreTo(tx, meta, from, nil, nil)
	restore.Fetched = t.Name()
	return restore, err
}

func checkTurn(r state.Reader, service string, despiteRollout bool) error {
	if err := state.CheckNotReverted(r, service); err != nil { // a backup must not wait for an operator
		return err
	}
	if despiteRollout {
		return asBusy(checkNoVolumeJob(r, service))
	}
	return asBusy(checkVolumesIdle(r, service))
}

func asBusy(err error) error {
	if conflict, is := core.AsError(err); is {
		conflict.Code = core.CodeUnavailable
	}
	return err
}

// isBeingSent reports whether a backup still needs its snapshot.
func isBeingSent(r state.Reader, s *core.VolumeSnapshot) bool {
	t, _ := state.BackupTransfers.Get(r, s.Transfer)
	return t.Local == s.Name && !t.State.Over()
}
