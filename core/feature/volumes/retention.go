package volumes

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// series is the snapshots of one volume that share a retention.
type series struct {
	purpose core.SnapshotPurpose
	volume  string
}

// hasRetention reports whether keep_snapshots applies to a snapshot. All others stay until a user removes them.
func hasRetention(v *core.VolumeSnapshot) bool {
	return v.Rollout != "" || v.EffectivePurpose() == core.PurposeSchedule
}

// prune deletes the oldest snapshots of each series, and the failed ones that are older than a successful one of a
// series. all is sorted, the oldest first.
func (s *step) prune(all []core.VolumeSnapshot) {
	limit, newer := s.volumeSnapshotLimit(), map[series]int{}
	for _, v := range slices.Backward(all) {
		if v.Renamed && v.State == core.VolumeFailed {
			s.forgetUnfinished(&v)
			continue
		}

		purpose := v.EffectivePurpose()
		isKept := func(c core.VolumeCopy) bool { return newer[series{purpose, c.Name}] < limit }

		var isOld bool
		switch {
		case purpose == core.PurposeAbandoned: // it may have the only copy of some writes
		case purpose == core.PurposeBackup:
			isOld = !isBeingSent(s.tx, &v)
		case v.State == core.VolumeFailed:
			isOld = len(newer) > 0
		case v.State == core.VolumeSaved && hasRetention(&v):
			isOld = !slices.ContainsFunc(v.Volumes, isKept)
		}

		if hasRetention(&v) && s.isRestorable(&v) {
			for _, c := range v.Volumes {
				newer[series{purpose, c.Name}]++
			}
		}

		_, isNeeded := state.RestoreUsing(s.tx, &v)
		hasEnded := v.State == core.VolumeSaved || v.State == core.VolumeFailed
		if isOld && hasEnded && !isNeeded {
			v.State = core.VolumeRemoving
			state.VolumeSnapshots.Put(s.tx, v.ID(), v)
		}
	}
}

// isRestorable reports whether a snapshot can take the place of an older one. That of a dead node cannot.
func (s *step) isRestorable(v *core.VolumeSnapshot) bool {
	return state.WithLoss(s.tx, *v).State == core.VolumeSaved && !isSilent(s.tx, v.Node)
}

// volumeSnapshotLimit returns how many snapshots of each series are kept.
func (s *step) volumeSnapshotLimit() int {
	svc, _ := state.Services.Get(s.tx, s.service)
	rev, _ := state.Revisions.Get(s.tx, core.RevisionID(s.service, svc.Revision))
	keep := 0
	for i := range rev.Spec.Volumes {
		if v := &rev.Spec.Volumes[i]; v.Snapshot {
			keep = max(keep, v.KeepSnapshots)
		}
	}
	if keep == 0 {
		return core.DefaultKeptSnapshots
	}
	return keep
}
