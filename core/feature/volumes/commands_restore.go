package volumes

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// RestoreVolumes requests that the data of a service's volumes is replaced with that of a snapshot; without names, for
// all volumes in the snapshot. The current data becomes a snapshot.
func (f *Feature) RestoreVolumes(
	ctx context.Context, meta core.Meta, service, snapshot string, names []string,
) (core.VolumeRestore, error) {
	var restore core.VolumeRestore
	receipt, err := f.Engine.Update(ctx, meta, func(tx *state.Tx) (err error) {
		if e := state.EnsembleNamed(tx, service); e != nil {
			restore, err = f.restoreEnsembleSnapshot(tx, meta, e, snapshot, names)
			return err
		}

		if err := checkCanRestore(tx, service); err != nil {
			return err
		}
		from, err := findVolumeSnapshot(tx, service, snapshot)
		if err != nil {
			return err
		}
		if err := state.CheckRestoresAlone(tx, service, "instar volume restore %s "+from.Name); err != nil {
			return err
		}

		restore, _, err = f.restoreTo(tx, meta, &from, names, nil)
		if err != nil {
			return err
		}
		return checkUsersCanStop(tx, &restore)
	})
	if err == nil && receipt.Replayed {
		restore, err = deploy.FirstResult(ctx, f.Engine, receipt, state.VolumeRestores)
	}
	return restore, err
}

// checkCanRestore is checkVolumesIdle for a restore.
func checkCanRestore(r state.Reader, service string) error {
	if isRollingBack(r, service) {
		return checkNoVolumeJob(r, service)
	}
	return checkVolumesIdle(r, service)
}

// isRollingBack reports whether a rollout waits until the old revision has started again. That may need the earlier
// data, so a restore does not wait for such a rollout.
func isRollingBack(r state.Reader, service string) bool {
	current, _ := state.Rollouts.Get(r, state.CurrentRollout(r, service))
	return current.Recreate && current.Phase == core.RolloutRollingBack
}

// restoreTo writes a restore, and the snapshot that gets the replaced data. begun is the rollout that waits for both;
// nil: none.
func (f *Feature) restoreTo(
	tx *state.Tx, meta core.Meta, from *core.VolumeSnapshot, names []string, begun *core.Rollout,
) (core.VolumeRestore, *core.VolumeSnapshot, error) {
	restore, replaced, err := f.claimVolumes(tx, meta, from, names)
	if err != nil {
		return restore, nil, err
	}
	if begun != nil {
		restore.Rollout = begun.ID()
	}

	var saved *core.VolumeSnapshot
	if len(replaced) > 0 {
		s := f.newVolumeSnapshot(tx, meta, from.Service, replaced)
		s.Reason, s.Purpose = core.ReasonBeforeRestore+from.Name, core.PurposeUndo
		s.Renamed = state.HasLevel(tx, core.LevelWhole)
		if begun != nil {
			s.Rollout = begun.ID()
			if name := rollout.RolloutSnapshot(begun); state.VolumeSnapshots.Seq(tx,
				core.VolumeSnapshotID(s.Service, name)) == 0 {
				s.Name = name // else a deleted service has left a snapshot with this name
			}
		}
		state.VolumeSnapshots.Put(tx, s.ID(), s)
		saved, restore.Saved, restore.Renames = &s, s.Name, s.Renamed
	}

	state.VolumeRestores.Put(tx, from.Service, restore)
	return restore, saved, nil
}

// claimVolumes returns a restore, and the volumes whose data it replaces. It writes those that get a new directory.
func (f *Feature) claimVolumes(
	tx *state.Tx, meta core.Meta, from *core.VolumeSnapshot, names []string,
) (core.VolumeRestore, []core.Volume, error) {
	refused := func(format string, args ...any) (core.VolumeRestore, []core.Volume, error) {
		return core.VolumeRestore{}, nil, core.Errorf(core.CodeConflict, format, args...).
			WithObject(core.KindVolumeSnapshot, from.ID())
	}
	if from.State != core.VolumeSaved {
		return refused("snapshot %s is %s", from.ID(), from.State)
	}
	if now := state.WithLoss(tx, *from); now.State == core.VolumeLost {
		return refused("snapshot %s is lost: %s", from.ID(), now.Failure)
	}
	for _, name := range names {
		if !from.Has(name) {
			return refused("snapshot %s does not have the volume %q", from.ID(), name)
		}
	}
	if err := checkCopiesKept(tx, from.Service); err != nil {
		return core.VolumeRestore{}, nil, err
	}

	now := f.Now().UTC().Round(0)
	restore := core.VolumeRestore{
		Format: core.Format, Service: from.Service, Name: planning.RandomText(), Node: from.Node, Snapshot: from.Name,
		By: meta.Principal, Reason: meta.Reason,
		State: core.VolumeWaiting, Created: now,
	}
	if node := nodeAfterMove(tx, from); node != "" {
		restore.Node, restore.From = node, from.Node
	}
	var replaced []core.Volume
	for _, c := range from.Volumes {
		if len(names) > 0 && !slices.Contains(names, c.Name) {
			continue
		}
		restore.Volumes = append(restore.Volumes, c.Name)
		vol, _ := state.Volumes.Get(tx, core.VolumeID(from.Service, c.Name))
		switch {
		case vol.RenamedTo != "":
			return refused("volume %s is %s now; to restore this snapshot, rename it back first", vol.ID(), vol.RenamedTo)
		case !vol.Exists(): // it was removed, and is created again
			vol = core.Volume{
				Format: core.Format, Service: from.Service, Name: c.Name, Node: restore.Node, Number: vol.Removed + 1,
				Removed: vol.Removed, Created: now, Adopts: state.EndedAdoption(&vol),
			}
			vol.Restored = true
			state.Volumes.Put(tx, vol.ID(), vol)
		case vol.Node != restore.Node && state.Nodes.Seq(tx, vol.Node) == 0:
			// its machine is lost: the data is restored on the snapshot's node
			// no handover leads to the new number, so nodes set the old directory and its copies aside
			vol.Node, vol.Restored, vol.Arrives = restore.Node, true, ""
			vol.Number++
			state.Volumes.Put(tx, vol.ID(), vol)
		case vol.Node != restore.Node:
			return refused("snapshot %s is on node %s, and volume %s on node %s; both need rsync to copy it",
				from.ID(), from.Node, vol.ID(), vol.Node)
		case vol.Source != "":
			return refused("volume %s is the directory %s of node %s now, which instar does not change",
				vol.ID(), vol.Source, vol.Node)
		case vol.IsAdopting(): // the next rollout must not replace the restored data with the original
			vol.Adopts = state.EndedAdoption(&vol)
			state.Volumes.Put(tx, vol.ID(), vol)
			fallthrough
		default:
			replaced = append(replaced, vol)
		}
	}
	return restore, replaced, nil
}

// RollbackWithData is Rollback, and it also restores the data as the revision left it. The current data becomes a
// snapshot.
func (f *Feature) RollbackWithData(ctx context.Context, meta core.Meta, service string, to int) (core.Applied, error) {
	var restore core.VolumeRestore
	applied, err := f.Engine.UpdateService(ctx, meta, service, func(s *deploy.ServiceTx) (rollout.Change, error) {
		tx, view := s.Tx, s.View
		restore = core.VolumeRestore{}
		if e := state.EnsembleOf(tx, view.Service.Name); e != nil {
			return rollout.Change{}, core.Errorf(core.CodeConflict,
				"the members of %s roll back in turn, so replication would undo each restore", e.Name).
				WithHint("`%s`, then `%s`", core.Command("rollback", e.Name), core.Command("volume restore", e.Name, "SNAPSHOT"))
		}

		view.RestoresData = true
		c, err := s.Rollback(to)
		if err != nil {
			return c, err
		}
		if state.VolumesBusy(tx, service) != "" && c.Begun != nil {
			return c, checkVolumesIdle(tx, service)
		}
		if c.Note != "" {
			return c, core.Errorf(core.CodeConflict, "nothing is rolled back, so the data of %s does not change: %s",
				service, c.Note).WithObject(core.KindService, service).
				WithHint("`%s` brings back data alone", core.Command("volume restore", service, "SNAPSHOT"))
		}
		if c.Begun == nil && !hasStartedOnData(view) {
			return c, nil
		}
		from, err := volumeSnapshotOfSwitch(tx, service, c.Goal)
		if err != nil {
			return c, err
		}
		var saved *core.VolumeSnapshot
		restore, saved, err = f.restoreTo(tx, meta, &from, nil, c.Begun)
		if c.Begun != nil && saved != nil {
			view.Data.Snapshot = saved
		}
		view.Data.Busy, view.Data.Restoring = state.VolumesBusy(tx, service), true
		return c, err
	})
	if err == nil && applied.Receipt.Replayed {
		restore, err = deploy.FirstResult(ctx, f.Engine, applied.Receipt, state.VolumeRestores)
	}
	if err == nil && restore.Name != "" {
		applied.Restore = &restore
	}
	return applied, err
}

// nodeAfterMove returns the node of a snapshot's volumes, if they have moved and it can fetch the snapshot; else empty.
func nodeAfterMove(r state.Reader, s *core.VolumeSnapshot) string {
	for _, c := range s.Volumes {
		vol, _ := state.Volumes.Get(r, core.VolumeID(s.Service, c.Name))
		if vol.Exists() && vol.Node != s.Node && state.CanTransfer(r, vol.Node) && state.CanTransfer(r, s.Node) &&
			state.HasLevel(r, core.LevelResilience) {
			return vol.Node
		}
	}
	return ""
}

// hasStartedOnData reports whether the new revision of the current rollout may have changed the data.
func hasStartedOnData(view *rollout.View) bool {
	if s := view.Data.Snapshot; s != nil && s.State != core.VolumeRemoving {
		return s.State == core.VolumeSaved
	}
	return !view.Rollout.Recreate || view.Rollout.Phase > core.RolloutProvisioning
}

// volumeSnapshotOfSwitch is admission.SnapshotOfSwitch with an error if there is none.
func volumeSnapshotOfSwitch(r state.Reader, service string, revision int) (core.VolumeSnapshot, error) {
	if s := admission.SnapshotOfSwitch(r, service, revision); s != nil {
		return *s, nil
	}
	return core.VolumeSnapshot{}, core.Errorf(core.CodeNotFound, "no snapshot of the data that revision %d of %s has left",
		revision, service).
		WithObject(core.KindService, service).
		WithHint("roll back without -restore-data, which keeps the current data; then you can restore one "+
			"of `%s`. With snapshot = true in a volume, each rollout takes a snapshot, and "+
			"keep_snapshots says how many stay", core.Command("volume snapshot list", service))
}
