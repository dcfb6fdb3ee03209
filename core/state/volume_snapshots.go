package state

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// SnapshotWay returns how a snapshot of the selected volumes of a running service is requested.
func SnapshotWay(r Reader, spec *core.Spec, selects func(volume string) bool) core.SnapshotWay {
	isShared := func(v core.VolumeSpec) bool { return v.Shared && selects(v.Name) }
	switch way := spec.SnapshotWay(selects); {
	case way == core.SnapshotByTasks && slices.ContainsFunc(spec.Volumes, isShared):
		return core.SnapshotByFreeze // the tasks cannot pause all writers
	case way != "":
		return way
	case HasLevel(r, core.LevelResilience):
		return core.SnapshotByFreeze
	}
	return core.SnapshotByRestart
}

// describeSnapshots returns how the next snapshot of a volume is requested, and its newest saved one.
func describeSnapshots(r Reader, vol *core.Volume) (next core.SnapshotWay, last *core.VolumeSnapshot) {
	for _, s := range SnapshotsInOrder(r, vol.Service) {
		if s.Has(vol.Name) && !s.IsSetAside() && WithLoss(r, s).State == core.VolumeSaved {
			last = &s
		}
	}
	svc, _ := Services.Get(r, vol.Service)
	rev, _ := Revisions.Get(r, core.RevisionID(vol.Service, svc.Active))
	if declares(&rev.Spec, vol.Name) && CanSnapshot(r, vol) {
		next = SnapshotWay(r, &rev.Spec, OnlyVolume(vol.Name))
	}
	return next, last
}

// CanSnapshot reports whether instar copies a volume. Older nodes cannot stop all writers of a shared one.
func CanSnapshot(r Reader, vol *core.Volume) bool {
	return vol.Exists() && vol.Source == "" && (HasLevel(r, core.LevelResilience) || !IsSharedVolume(r, vol))
}

// RestoreUsing returns a restore in progress that needs a snapshot. It may be one of a copy of the service.
func RestoreUsing(r Reader, s *core.VolumeSnapshot) (core.VolumeRestore, bool) {
	for _, restore := range VolumeRestores.All(r) {
		if restore.IsActive() &&
			(VolumeSnapshotName(&restore) == s.ID() || restore.Service == s.Service && restore.Saved == s.Name) {
			return restore, true
		}
	}
	return core.VolumeRestore{}, false
}

// IsBeingFilled reports whether a service of a copy is getting the data of its original.
func IsBeingFilled(r Reader, service string) bool {
	restore, _ := VolumeRestores.Get(r, service)
	return restore.IsActive() && restore.FromService != ""
}

// HasSharedVolume reports whether one of the volumes of a snapshot is shared.
func HasSharedVolume(r Reader, s *core.VolumeSnapshot) bool {
	return slices.ContainsFunc(s.Volumes, func(c core.VolumeCopy) bool {
		return IsSharedVolume(r, &core.Volume{Service: s.Service, Name: c.Name})
	})
}
