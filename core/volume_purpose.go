package core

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

// PrecedesRestore reports whether the snapshot has the data that a restore replaces.
func (s *VolumeSnapshot) PrecedesRestore() bool { return s.EffectivePurpose() == PurposeUndo }

// IsSetAside reports whether the service went on with other data. Only an operator chooses such a snapshot.
func (s *VolumeSnapshot) IsSetAside() bool {
	return s.PrecedesRestore() || s.EffectivePurpose() == PurposeAbandoned
}

// Job names the snapshot in Instance.AskedBy.
func (s *VolumeSnapshot) Job() string { return string(KindVolumeSnapshot) + "/" + s.ID() }
