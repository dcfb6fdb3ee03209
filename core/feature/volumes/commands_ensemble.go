package volumes

import (
	"cmp"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// memberData is the data that a restore has for one member of an ensemble.
type memberData struct {
	service string
	taken   time.Time
	behind  bool
	write   func(*Feature) error // writes the restore of this member
}

// withOneName returns the feature with a clock that stands still, so that the snapshots that it requests of some
// services all get the same name.
func (f *Feature) withOneName(r state.Reader, services []string) *Feature {
	if len(services) == 1 {
		return f
	}

	at := f.Now().UTC()
	isTaken := func(service string) bool { return freeSnapshotName(r, service, at) != snapshotName(at) }
	for slices.ContainsFunc(services, isTaken) {
		at = at.Add(time.Second)
	}

	stopped := *f
	stopped.Now = func() time.Time { return at }
	return &stopped
}

// restoreEnsembleSnapshot is RestoreVolumes for an ensemble. It returns the restore of the member with the newest data.
func (f *Feature) restoreEnsembleSnapshot(
	tx *state.Tx, meta core.Meta, e *core.EnsembleSpec, snapshot string, names []string,
) (core.VolumeRestore, error) {
	var found []memberData
	for _, member := range state.ServicesNamed(tx, e.Name) {
		if err := checkCanRestore(tx, member); err != nil {
			return core.VolumeRestore{}, err
		}
		from, _ := state.VolumeSnapshots.Get(tx, core.VolumeSnapshotID(member, snapshot))
		if state.WithLoss(tx, from).State != core.VolumeSaved {
			continue
		}

		found = append(found, memberData{member, from.Taken, from.Behind, func(f *Feature) error {
			_, _, err := f.restoreTo(tx, meta, &from, names, nil)
			return err
		}})
	}

	if len(found) < state.Majority(e) {
		return core.VolumeRestore{}, core.Errorf(core.CodeNotFound,
			"%d of the %d members of %s have a snapshot %q, and a restore needs %d",
			len(found), e.Size, e.Name, snapshot, state.Majority(e)).
			WithHint("`%s` lists them, and `%s` saves all members", core.Command("volume snapshot list", e.Name),
				core.Command("volume snapshot", e.Name))
	}
	return f.restoreMembers(tx, meta, e, found, true)
}

// RestoreFetchedMembers is RestoreFetched for the members of an ensemble. After an error, tx must not be committed.
func (f *Feature) RestoreFetchedMembers(
	tx *state.Tx, meta core.Meta, job *core.BackupJob, transfers []core.BackupTransfer,
) (string, error) {
	e := state.EnsembleNamed(tx, job.Service)
	if e == nil {
		return "", core.Errorf(core.CodeConflict, "ensemble %s was deleted", job.Service)
	}

	var found []memberData
	for _, t := range transfers {
		found = append(found, memberData{t.Service, t.Taken, t.Behind, func(f *Feature) error {
			_, err := f.RestoreFetched(tx, meta, job.Backup, &t)
			return err
		}})
	}
	restore, err := f.restoreMembers(tx, meta, e, found, !transfers[0].IfMissing)
	return restore.Name, err
}

// restoreMembers writes the restores of an ensemble, and returns that of the newest data. With emptiesOthers, members
// without data begin empty, because they would hand their newer data to the restored ones.
func (f *Feature) restoreMembers(
	tx *state.Tx, meta core.Meta, e *core.EnsembleSpec, found []memberData, emptiesOthers bool,
) (core.VolumeRestore, error) {
	members := state.ServicesNamed(tx, e.Name)
	f = f.withOneName(tx, members)
	slices.SortStableFunc(found, func(a, b memberData) int { return b.upToDateAt().Compare(a.upToDateAt()) })

	var restores []core.VolumeRestore
	for _, data := range found {
		if err := data.write(f); err != nil {
			return core.VolumeRestore{}, err
		}
		restore, _ := state.VolumeRestores.Get(tx, data.service)
		restores = append(restores, restore)
	}

	for _, member := range members {
		if !emptiesOthers || slices.ContainsFunc(found, func(d memberData) bool { return d.service == member }) {
			continue
		}
		if err := checkTurn(tx, member, state.VolumesAtRest(tx, member) || isRollingBack(tx, member)); err != nil {
			return core.VolumeRestore{}, err
		}
		restores = append(restores, f.emptyRestore(tx, meta, member, &restores[0]))
	}

	name := planning.RandomText()
	for i := range restores {
		r := &restores[i]
		if err := cmp.Or(checkAnswers(tx, r), checkUsersCanStop(tx, r)); err != nil {
			return core.VolumeRestore{}, err
		}
		r.Name, r.Member.Ensemble, r.Member.Held, r.Member.Late = name, e.Name, true, i >= state.Majority(e)
		state.VolumeRestores.Put(tx, r.Service, *r)
	}
	return restores[0], nil
}

// upToDateAt returns when the member had all writes; zero: that is not known.
func (d *memberData) upToDateAt() time.Time {
	if d.behind {
		return time.Time{}
	}
	return d.taken
}

// emptyRestore returns the restore of a member without data, and requests the snapshot of what it has now. It has no
// node if there is nothing to save.
func (f *Feature) emptyRestore(
	tx *state.Tx, meta core.Meta, member string, like *core.VolumeRestore,
) core.VolumeRestore {
	restore := core.VolumeRestore{
		Format: core.Format, Service: member, Snapshot: like.Snapshot, Volumes: like.Volumes, By: like.By,
		Reason: like.Reason, State: core.VolumeReady, Created: like.Created, Member: core.MemberRestore{Empty: true},
	}

	var replaced []core.Volume
	for _, vol := range state.Volumes.By(tx, state.ByService, member) {
		if vol.Exists() && restore.Has(vol.Name) && state.Nodes.Seq(tx, vol.Node) != 0 {
			replaced = append(replaced, vol)
		}
	}
	if len(replaced) == 0 {
		return restore
	}

	saved := f.newVolumeSnapshot(tx, meta, member, replaced)
	saved.Reason, saved.Purpose = core.ReasonBeforeRestore+like.Snapshot, core.PurposeUndo
	state.VolumeSnapshots.Put(tx, saved.ID(), saved)
	restore.Node, restore.Saved = saved.Node, saved.Name
	return restore
}

// checkAnswers refuses a restore while a member cannot be stopped. It would return with its newer data.
func checkAnswers(r state.Reader, restore *core.VolumeRestore) error {
	why := state.WhyUnavailable(r, restore.Node, core.NodeUnreachable)
	if why == "" || restore.Node == "" {
		return nil
	}
	return core.Errorf(core.CodeConflict, "a restore needs the member %s, and %s", restore.Service, why).
		WithObject(core.KindNode, restore.Node).
		WithHint("if it is lost for good, and is off: %s; then restore again",
			core.Command("cluster remove", restore.Node, "-wait"))
}
