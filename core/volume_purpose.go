package core

import "strings"

// SnapshotPurpose says why a volume snapshot exists. It decides its retention, and whether instar may choose it.
type SnapshotPurpose string

// The purposes of volume snapshots.
const (
	PurposeByHand    SnapshotPurpose = "by_hand"
	PurposeSchedule  SnapshotPurpose = "schedule"
	PurposeRollout   SnapshotPurpose = "rollout"
	PurposeBackup    SnapshotPurpose = "backup"    // it exists while a backup sends it
	PurposeUndo      SnapshotPurpose = "undo"      // it has the data that a restore replaced
	PurposeAbandoned SnapshotPurpose = "abandoned" // it has data that the volume may lack
)

// ReasonBeforeRestore begins the Reason of the snapshot that is taken before a restore.
const ReasonBeforeRestore = "before the return to snapshot "

// EffectivePurpose returns Purpose. For a snapshot from before level 11, it derives that from the other fields.
func (s *VolumeSnapshot) EffectivePurpose() SnapshotPurpose {
	switch {
	case s.Purpose != "":
		return s.Purpose
	case s.Abandoned:
		return PurposeAbandoned
	case s.Transfer != "":
		return PurposeBackup
	case strings.HasPrefix(s.Reason, ReasonBeforeRestore):
		return PurposeUndo
	case s.Rollout != "":
		return PurposeRollout
	case s.By == "controller":
		return PurposeSchedule
	}
	return PurposeByHand
}

// PrecedesRestore reports whether the snapshot has the data that a restore replaces.
func (s *VolumeSnapshot) PrecedesRestore() bool { return s.EffectivePurpose() == PurposeUndo }

// IsSetAside reports whether the service went on with other data. Only an operator chooses such a snapshot.
func (s *VolumeSnapshot) IsSetAside() bool {
	return s.PrecedesRestore() || s.EffectivePurpose() == PurposeAbandoned
}
