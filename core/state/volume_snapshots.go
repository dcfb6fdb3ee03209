package state

import "github.com/instarhq/instar/core"

// SnapshotWay returns how a snapshot of the selected volumes of a running service is requested.
func SnapshotWay(r Reader, spec *core.Spec, selects func(volume string) bool) core.SnapshotWay {
	switch way := spec.SnapshotWay(selects); {
	case way != "":
		return way
	case HasLevel(r, core.LevelResilience):
		return core.SnapshotByFreeze
	}
	return core.SnapshotByRestart
}

// describeSnapshots returns how the next snapshot of a volume is requested, and its newest saved one.
func describeSnapshots(r Reader, vol *core.Volume) (next core.SnapshotWay, last *core.VolumeSnapshot) {
	for _, s := range VolumeSnapshots.By(r, ByService, vol.Service) {
		if s.Has(vol.Name) && (last == nil || s.Taken.After(last.Taken)) && WithLoss(r, s).State == core.VolumeSaved {
			last = &s
		}
	}
	svc, _ := Services.Get(r, vol.Service)
	rev, _ := Revisions.Get(r, core.RevisionID(vol.Service, svc.Active))
	if vol.Source == "" && declares(&rev.Spec, vol.Name) && !IsSharedVolume(r, vol) {
		next = SnapshotWay(r, &rev.Spec, func(name string) bool { return name == vol.Name })
	}
	return next, last
}
