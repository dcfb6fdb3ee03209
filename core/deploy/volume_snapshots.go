package deploy

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// SaveVolumes requests a snapshot of volumes of a service; without names, of all. If the service has tasks for snapshots,
// they prepare the data for the copy while the service runs. Otherwise the only instance is replaced: the data is copied
// after the old one has ended and before the new one starts, while requests wait.
func (e *Engine) SaveVolumes(ctx context.Context, meta core.Meta, service string, names []string) (core.VolumeSnapshot, error) {
	var s core.VolumeSnapshot
	receipt, err := e.state.Update(ctx, meta, func(tx *state.Tx) error {
		if err := checkVolumesIdle(tx, service); err != nil {
			return err
		}
		vols, err := findVolumesToSave(tx, service, names)
		if err != nil {
			return err
		}
		s = e.newSnapshot(tx, meta, service, vols)
		rev, _ := state.Revisions.Get(tx, core.RevisionID(service, s.Revision))
		s.Live = CopiesLive(&rev.Spec) && !state.VolumesAtRest(tx, service)
		state.VolumeSnapshots.Put(tx, s.ID(), s)
		return nil
	})
	if err == nil && receipt.Replayed {
		s, err = FirstResult(ctx, e, receipt, state.VolumeSnapshots)
	}
	return s, err
}

// checkVolumesIdle returns an error while a rollout, a snapshot or a restore of the service is in progress.
func checkVolumesIdle(r state.Reader, service string) error {
	if err := state.CheckNotFrozen(r); err != nil {
		return err
	}
	conflict := func(format string, args ...any) *core.Error {
		return core.Errorf(core.CodeConflict, format, args...).WithObject(core.KindService, service)
	}
	if id := CurrentRollout(r, service); id != "" {
		return conflict("rollout %s is under way", id).WithHint("follow it with `instar rollout watch %s`, then try again", id)
	}
	if state.VolumesBusy(r, service) != "" || hasLiveSnapshot(r, service) {
		return conflict("another snapshot or restore of the volumes of %s is under way", service).WithHint("`instar volume snapshot list %s` shows it", service)
	}
	return nil
}

// hasLiveSnapshot reports whether a service has a live snapshot whose final tasks have not been requested. Until then the
// service may be paused for the copy, and the final tasks of another snapshot would resume it.
func hasLiveSnapshot(r state.Reader, service string) bool {
	for _, s := range state.VolumeSnapshots.By(r, state.ByService, service) {
		if s.Live && !s.Released {
			return true
		}
	}
	return false
}

// findVolumesToSave returns the volumes for a snapshot: the named ones, or all that can be copied. They must be on the same node.
func findVolumesToSave(r state.Reader, service string, names []string) (vols []core.Volume, err error) {
	for _, name := range names {
		vol, there := state.Volumes.Get(r, core.VolumeID(service, name))
		switch {
		case !there || !vol.Exists():
			return nil, errNoVolume(core.VolumeID(service, name))
		case vol.Source != "":
			return nil, core.Errorf(core.CodeUnsupported, "volume %s is the directory %s of node %s, which instar does not copy", vol.ID(), vol.Source, vol.Node).
				WithObject(core.KindVolume, vol.ID()).WithHint("use what the node has for backups")
		}
	}
	for _, vol := range state.Volumes.By(r, state.ByService, service) {
		if vol.Exists() && vol.Source == "" && (len(names) == 0 && !state.IsSharedVolume(r, &vol) || slices.Contains(names, vol.Name)) {
			vols = append(vols, vol)
		}
	}
	if len(vols) == 0 {
		return nil, core.Errorf(core.CodeNotFound, "service %q has no volume of its own that is not shared", service).WithObject(core.KindService, service).
			WithHint("`instar volume list` shows those there are")
	}
	for i := range vols {
		if vols[i].Node != vols[0].Node {
			return nil, core.Errorf(core.CodeConflict, "volume %s is on node %s, and %s on node %s", vols[0].ID(), vols[0].Node, vols[i].ID(), vols[i].Node).
				WithObject(core.KindVolume, vols[i].ID()).WithHint("name one of them")
		}
		if state.IsSharedVolume(r, &vols[i]) {
			return nil, core.Errorf(core.CodeUnsupported, "volume %s is shared: other instances may write to it at any time", vols[i].ID()).
				WithObject(core.KindVolume, vols[i].ID()).WithHint("name another volume, or have a task of the service make the copy")
		}
	}
	return vols, nil
}

func errNoVolume(id string) error {
	return core.Errorf(core.CodeNotFound, "no volume %q", id).WithObject(core.KindVolume, id).WithHint("`instar volume list` lists the volumes")
}

// newSnapshot returns the object of a snapshot that is requested now.
func (e *Engine) newSnapshot(r state.Reader, meta core.Meta, service string, vols []core.Volume) core.VolumeSnapshot {
	now := e.now().UTC().Round(0)
	svc, _ := state.Services.Get(r, service)
	s := core.VolumeSnapshot{
		Format: core.Format, Service: service, Node: vols[0].Node, Revision: svc.Active, By: meta.Principal, Reason: meta.Reason,
		State: core.VolumeWaiting, Created: now,
	}
	for at := now; s.Name == "" || state.VolumeSnapshots.Seq(r, s.ID()) != 0; at = at.Add(time.Second) {
		s.Name = strings.ToLower(at.Format("20060102T150405Z"))
	}
	for i := range vols {
		s.Volumes = append(s.Volumes, core.VolumeCopy{Name: vols[i].Name, Number: vols[i].Number})
	}
	return s
}

// RemoveVolumeSnapshot requests the removal of a snapshot of volumes. Its node deletes the data, when the node is reachable.
func (e *Engine) RemoveVolumeSnapshot(ctx context.Context, meta core.Meta, service, name string) (core.Applied, error) {
	receipt, err := e.state.Update(ctx, meta, func(tx *state.Tx) error {
		s, err := findSnapshot(tx, service, name)
		if err != nil {
			return err
		}
		restore, _ := state.VolumeRestores.Get(tx, service)
		switch {
		case s.State == core.VolumeRemoving:
			return nil
		case restore.State != "" && !restore.State.Over() && (restore.Snapshot == name || restore.Saved == name):
			return core.Errorf(core.CodeConflict, "the data of %s is being put back to snapshot %s", service, restore.Snapshot).WithObject(core.KindVolumeSnapshot, s.ID())
		}
		s.State = core.VolumeRemoving
		state.VolumeSnapshots.Put(tx, s.ID(), s)
		return nil
	})
	return core.Applied{Receipt: receipt}, err
}

func findSnapshot(r state.Reader, service, name string) (core.VolumeSnapshot, error) {
	s, there := state.VolumeSnapshots.Get(r, core.VolumeSnapshotID(service, name))
	if !there {
		return s, core.Errorf(core.CodeNotFound, "the volumes of %q have no snapshot %q", service, name).
			WithObject(core.KindVolumeSnapshot, core.VolumeSnapshotID(service, name)).WithHint("`instar volume snapshot list` shows those there are")
	}
	return s, nil
}

// RestoreVolumes requests that the data of a service's volumes is replaced with that of a snapshot; without names, for all
// volumes in the snapshot. A snapshot of the current data is taken first.
func (e *Engine) RestoreVolumes(ctx context.Context, meta core.Meta, service, snapshot string, names []string) (core.VolumeRestore, error) {
	var restore core.VolumeRestore
	receipt, err := e.state.Update(ctx, meta, func(tx *state.Tx) error {
		if err := checkVolumesIdle(tx, service); err != nil {
			return err
		}
		from, err := findSnapshot(tx, service, snapshot)
		if err != nil {
			return err
		}
		restore, _, err = e.restoreTo(tx, meta, &from, names, nil)
		return err
	})
	if err == nil && receipt.Replayed {
		restore, err = FirstResult(ctx, e, receipt, state.VolumeRestores)
	}
	return restore, err
}

// restoreTo writes a restore, and the snapshot of the replaced data that is taken before it. begun is the rollout that waits
// for both; nil: none.
func (e *Engine) restoreTo(tx *state.Tx, meta core.Meta, from *core.VolumeSnapshot, names []string, begun *core.Rollout) (core.VolumeRestore, *core.VolumeSnapshot, error) {
	refused := func(format string, args ...any) (core.VolumeRestore, *core.VolumeSnapshot, error) {
		return core.VolumeRestore{}, nil, core.Errorf(core.CodeConflict, format, args...).WithObject(core.KindVolumeSnapshot, from.ID())
	}
	if from.State != core.VolumeSaved {
		return refused("snapshot %s is %s", from.ID(), from.State)
	}
	if state.IsRemoved(tx, from.Node) {
		return refused("snapshot %s was on node %s, which was removed from the cluster", from.ID(), from.Node)
	}
	for _, name := range names {
		if !from.Has(name) {
			return refused("snapshot %s does not have the volume %q", from.ID(), name)
		}
	}
	now := e.now().UTC().Round(0)
	restore := core.VolumeRestore{
		Format: core.Format, Service: from.Service, Name: planning.RandomText(), Node: from.Node, Snapshot: from.Name, By: meta.Principal, Reason: meta.Reason,
		State: core.VolumeWaiting, Created: now,
	}
	if begun != nil {
		restore.Rollout = begun.ID()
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
			vol = core.Volume{Format: core.Format, Service: from.Service, Name: c.Name, Node: from.Node, Number: vol.Removed + 1, Removed: vol.Removed, Created: now}
			vol.Restored = true
			state.Volumes.Put(tx, vol.ID(), vol)
		case vol.Node != from.Node && state.Nodes.Seq(tx, vol.Node) == 0: // its machine is lost: the data is restored on the snapshot's node
			vol.Node, vol.Restored = from.Node, true // the old directory is not deleted: if the restore fails, it may be the only copy
			vol.Number++
			state.Volumes.Put(tx, vol.ID(), vol)
		case vol.Node != from.Node:
			return refused("snapshot %s is on node %s, and volume %s on node %s", from.ID(), from.Node, vol.ID(), vol.Node)
		case vol.Source != "":
			return refused("volume %s is the directory %s of node %s now, which instar does not change", vol.ID(), vol.Source, vol.Node)
		default:
			replaced = append(replaced, vol)
		}
	}
	var saved *core.VolumeSnapshot
	if len(replaced) > 0 {
		s := e.newSnapshot(tx, meta, from.Service, replaced)
		s.Reason = core.ReasonBeforeRestore + from.Name
		if begun != nil {
			s.Rollout = begun.ID()
			if name := rollout.RolloutSnapshot(begun); state.VolumeSnapshots.Seq(tx, core.VolumeSnapshotID(s.Service, name)) == 0 {
				s.Name = name // else a deleted service has left a snapshot with this name
			}
		}
		state.VolumeSnapshots.Put(tx, s.ID(), s)
		saved, restore.Saved = &s, s.Name
	}
	state.VolumeRestores.Put(tx, from.Service, restore)
	return restore, saved, nil
}

// RollbackWithData is Rollback, and it also restores the data as the revision left it. A snapshot of the current data is
// taken first.
func (e *Engine) RollbackWithData(ctx context.Context, meta core.Meta, service string, to int) (core.Applied, error) {
	var restore core.VolumeRestore
	applied, err := e.UpdateService(ctx, meta, service, func(s *ServiceTx) (rollout.Change, error) {
		tx, view := s.Tx, s.View
		restore = core.VolumeRestore{}
		c, err := s.Rollback(to)
		if err != nil {
			return c, err
		}
		if state.VolumesBusy(tx, service) != "" && c.Begun != nil {
			return c, checkVolumesIdle(tx, service)
		}
		if c.Note != "" {
			return c, core.Errorf(core.CodeConflict, "nothing is rolled back, so the data of %s does not change: %s", service, c.Note).WithObject(core.KindService, service).
				WithHint("`instar volume restore %s SNAPSHOT` brings back data alone", service)
		}
		if c.Begun == nil && !hasStartedOnData(view) {
			return c, nil
		}
		from, err := snapshotOfSwitch(tx, service, c.Goal)
		if err != nil {
			return c, err
		}
		var saved *core.VolumeSnapshot
		restore, saved, err = e.restoreTo(tx, meta, &from, nil, c.Begun)
		if c.Begun != nil && saved != nil {
			view.Data.Snapshot = saved
		}
		view.Data.Busy = state.VolumesBusy(tx, service)
		return c, err
	})
	if err == nil && applied.Receipt.Replayed {
		restore, err = FirstResult(ctx, e, applied.Receipt, state.VolumeRestores)
	}
	if err == nil && restore.Name != "" {
		applied.Restore = &restore
	}
	return applied, err
}

// hasStartedOnData reports whether the new revision of the current rollout may have changed the data.
func hasStartedOnData(view *rollout.View) bool {
	if s := view.Data.Snapshot; s != nil && s.State != core.VolumeRemoving {
		return s.State == core.VolumeSaved
	}
	return !view.Rollout.Recreate || view.Rollout.Phase > core.RolloutProvisioning
}

// snapshotOfSwitch returns the snapshot of the latest rollout that has replaced a revision. Other snapshots of that revision
// lack its last writes, so none of them is a substitute.
func snapshotOfSwitch(r state.Reader, service string, revision int) (core.VolumeSnapshot, error) {
	var last core.Rollout
	for _, past := range state.Rollouts.By(r, state.ByService, service) {
		if past.From == revision && past.Number > last.Number {
			last = past
		}
	}
	for _, s := range state.VolumeSnapshots.By(r, state.ByService, service) {
		if last.Number != 0 && s.Rollout == last.ID() && s.State == core.VolumeSaved {
			return s, nil
		}
	}
	return core.VolumeSnapshot{}, core.Errorf(core.CodeNotFound, "no snapshot of the data that revision %d of %s has left", revision, service).
		WithObject(core.KindService, service).
		WithHint("roll back without -restore-data, which keeps the current data; then you can restore one of `instar volume snapshot list %s`. "+
			"With snapshot = true in a volume, each rollout takes a snapshot, and keep_snapshots says how many stay", service)
}
