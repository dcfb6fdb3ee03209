package volumes

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// SaveVolumes requests a snapshot of volumes of a service; without names, of all. core.SnapshotWay describes how the
// writes of its instance are stopped. The members of an ensemble get snapshots with one name; the first is returned.
func (f *Feature) SaveVolumes(
	ctx context.Context, meta core.Meta, service string, names []string,
) (core.VolumeSnapshot, error) {
	var s core.VolumeSnapshot
	receipt, err := f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		services := state.ServicesNamed(tx, service)
		named := f.withOneName(tx, services)
		s = core.VolumeSnapshot{}
		for _, one := range slices.Backward(services) {
			if m := state.MembershipOf(tx, one); one != service && m.Node == "" {
				continue // it has no data yet
			}
			if err := checkVolumesIdle(tx, one); err != nil {
				return err
			}
			planned, err := named.planSnapshot(tx, meta, one, names)
			if err != nil {
				return err
			}
			s = planned
			state.VolumeSnapshots.Put(tx, s.ID(), s)
		}

		if s.Name == "" {
			return errNothingToSave(tx, service)
		}
		return nil
	})
	if err == nil && receipt.Replayed {
		s, err = deploy.FirstResult(ctx, f.Engine, receipt, state.VolumeSnapshots)
	}
	return s, err
}

// planSnapshot returns the snapshot that SaveVolumes requests.
func (f *Feature) planSnapshot(
	r state.Reader, meta core.Meta, service string, names []string,
) (s core.VolumeSnapshot, err error) {
	vols, err := findVolumesToSave(r, service, names)
	if err != nil {
		return s, err
	}
	s = f.newVolumeSnapshot(r, meta, service, vols)
	rev, _ := state.Revisions.Get(r, core.RevisionID(service, s.Revision))
	if !state.VolumesAtRest(r, service) {
		way := state.SnapshotWay(r, &rev.Spec, s.Has)
		s.Live, s.Frozen = way != core.SnapshotByRestart, way == core.SnapshotByFreeze
	}
	return s, nil
}

// checkVolumesIdle returns an error while a rollout, a snapshot or a restore of the service is in progress.
func checkVolumesIdle(r state.Reader, service string) error {
	if id := state.CurrentRollout(r, service); id != "" {
		return core.Errorf(core.CodeConflict, "rollout %s is under way", id).WithObject(core.KindService, service).
			WithHint("follow it with `%s`, then try again", core.Command("rollout watch", id))
	}
	return checkNoVolumeJob(r, service)
}

// checkNoVolumeJob returns an error while a move, a snapshot or a restore of the service is in progress.
func checkNoVolumeJob(r state.Reader, service string) error {
	conflict := func(format string, args ...any) *core.Error {
		return core.Errorf(core.CodeConflict, format, args...).WithObject(core.KindService, service)
	}
	move, _ := state.VolumeMoveOf(r, service)
	if move.State == core.VolumeFencing {
		return conflict("the volumes of %s are failing over from node %s", service, move.From).
			WithHint("try again afterwards, or end that: %s", core.Command("volume failover", service, "-cancel"))
	}
	if move.IsActive() {
		return conflict("the volumes of %s are moving to node %s", service, move.To).
			WithHint("try again afterwards, or end the move: instar volume move %s -cancel", service)
	}
	if err := state.CheckNotReverted(r, service); err != nil {
		return err
	}
	if err := state.CheckNoVolumeSession(r, service); err != nil {
		return err
	}
	if state.VolumesBusy(r, service) != "" || hasLiveVolumeSnapshot(r, service) {
		return conflict("another snapshot or restore of the volumes of %s is under way", service).
			WithHint("`%s` shows it", core.Command("volume snapshot list", service))
	}
	return nil
}

// hasLiveVolumeSnapshot reports whether a service has a live snapshot whose final tasks have not been requested. Until
// then the service may be paused for the copy, and the final tasks of another snapshot would resume it.
func hasLiveVolumeSnapshot(r state.Reader, service string) bool {
	for _, s := range state.VolumeSnapshots.By(r, state.ByService, service) {
		if s.Live && !s.Released {
			return true
		}
	}
	return false
}

// findVolumesToSave returns the volumes for a snapshot: the named ones, or all that can be copied. They must be on the
// same node.
func findVolumesToSave(r state.Reader, service string, names []string) (vols []core.Volume, err error) {
	for _, name := range names {
		vol, there := state.Volumes.Get(r, core.VolumeID(service, name))
		switch {
		case !there || !vol.Exists():
			return nil, errNoVolume(core.VolumeID(service, name))
		case vol.Source != "":
			return nil, core.Errorf(core.CodeUnsupported, "volume %s is the directory %s of node %s, which instar does not copy",
				vol.ID(), vol.Source, vol.Node).
				WithObject(core.KindVolume, vol.ID()).WithHint("use what the node has for backups")
		}
	}
	for _, vol := range state.Volumes.By(r, state.ByService, service) {
		if vol.Exists() && vol.Source == "" &&
			(len(names) == 0 && state.CanSnapshot(r, &vol) || slices.Contains(names, vol.Name)) {
			vols = append(vols, vol)
		}
	}
	if len(vols) == 0 {
		return nil, errNothingToSave(r, service)
	}
	for i := range vols {
		if vols[i].Node != vols[0].Node {
			return nil, core.Errorf(core.CodeConflict, "volume %s is on node %s, and %s on node %s",
				vols[0].ID(), vols[0].Node, vols[i].ID(), vols[i].Node).
				WithObject(core.KindVolume, vols[i].ID()).WithHint("name one of them")
		}
		if !state.CanSnapshot(r, &vols[i]) {
			return nil, state.CheckLevel(r, "a snapshot of a shared volume", core.LevelResilience)
		}
	}
	return vols, nil
}

func errNothingToSave(r state.Reader, service string) error {
	err := core.Errorf(core.CodeNotFound, "service %q has no volume of its own that instar can copy", service).
		WithObject(core.KindService, service)
	for _, v := range state.DeclaredVolumes(r, service) {
		if v.From != "" {
			return err.WithHint("its volume %q belongs to another service: %s", v.Name, core.Command("volume snapshot", v.From))
		}
	}
	return err.WithHint("`instar volume list` shows those there are")
}

func errNoVolume(id string) error {
	return core.Errorf(core.CodeNotFound, "no volume %q", id).WithObject(core.KindVolume, id).
		WithHint("`instar volume list` lists the volumes")
}

// newVolumeSnapshot returns the object of a snapshot that is requested now.
func (f *Feature) newVolumeSnapshot(
	r state.Reader, meta core.Meta, service string, vols []core.Volume,
) core.VolumeSnapshot {
	now := f.Now().UTC().Round(0)
	svc, _ := state.Services.Get(r, service)
	s := core.VolumeSnapshot{
		Format: core.Format, Service: service, Node: vols[0].Node, Revision: svc.Active, By: meta.Principal,
		Reason: meta.Reason, Purpose: core.PurposeByHand, State: core.VolumeWaiting, Created: now,
	}
	if meta.Principal == loop.Principal {
		s.Purpose = core.PurposeSchedule
	}
	if m := state.MembershipOf(r, service); m != nil {
		s.Behind = !m.Ready
	}

	s.Name = freeSnapshotName(r, service, now)
	for i := range vols {
		s.Volumes = append(s.Volumes, core.VolumeCopy{Name: vols[i].Name, Number: vols[i].Number})
	}
	return s
}

func snapshotName(at time.Time) string { return strings.ToLower(at.Format("20060102T150405Z")) }

// freeSnapshotName returns the name of a time, or of the next second that no snapshot of the service has.
func freeSnapshotName(r state.Reader, service string, at time.Time) string {
	for ; ; at = at.Add(time.Second) {
		name := snapshotName(at)
		if state.VolumeSnapshots.Seq(r, core.VolumeSnapshotID(service, name)) == 0 {
			return name
		}
	}
}

// RemoveVolumeSnapshot requests the removal of a snapshot of volumes. Its node deletes the data, when the node is
// reachable.
func (f *Feature) RemoveVolumeSnapshot(
	ctx context.Context, meta core.Meta, service, name string,
) (core.Applied, error) {
	receipt, err := f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		_, missing := findVolumeSnapshot(tx, service, name)
		owners := []string{service}
		if missing != nil { // a deleted service may have left one under the name of an ensemble
			owners = state.ServicesNamed(tx, service)
		}

		for _, owner := range owners {
			s, exists := state.VolumeSnapshots.Get(tx, core.VolumeSnapshotID(owner, name))
			switch restore, isUsed := state.RestoreUsing(tx, &s); {
			case !exists:
				continue
			case s.State == core.VolumeRemoving:
			case isUsed:
				return core.Errorf(core.CodeConflict, "the data of %s is being put back to snapshot %s",
					restore.Service, restore.Snapshot).WithObject(core.KindVolumeSnapshot, s.ID())
			default:
				s.State = core.VolumeRemoving
				state.VolumeSnapshots.Put(tx, s.ID(), s)
			}
			missing = nil
		}
		return missing
	})
	return core.Applied{Receipt: receipt}, err
}

func findVolumeSnapshot(r state.Reader, service, name string) (core.VolumeSnapshot, error) {
	s, there := state.VolumeSnapshots.Get(r, core.VolumeSnapshotID(service, name))
	if !there {
		return s, core.Errorf(core.CodeNotFound, "the volumes of %q have no snapshot %q", service, name).
			WithObject(core.KindVolumeSnapshot, core.VolumeSnapshotID(service, name)).
			WithHint("`%s` shows those there are", core.Command("volume snapshot list"))
	}
	return s, nil
}
