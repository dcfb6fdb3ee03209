package core

// Loss is what the loss of a node would cost the service, the ensemble or the route of a finding.
type Loss struct {
	Pauses bool     `json:"pauses"` // requests would get no answer for a while
	Data   DataLoss `json:"data"`
	UpTo   Duration `json:"up_to,omitempty"` // with LosesRecentData: the age of the oldest write that would be lost
}

// DataLoss says which data the loss of a node would cost.
type DataLoss string

// The losses of data.
const (
	LosesNoData      DataLoss = "none"
	LosesRecentData  DataLoss = "recent"  // the writes that no copy has yet
	LosesUnsavedData DataLoss = "unsaved" // all that no backup or snapshot elsewhere has
	LosesUnknownData DataLoss = "unknown" // a copy has an unknown age, or the service replicates its own data
)

// The findings of the check of a cluster that say what the loss of a node would cost.
const (
	LossNone           ProblemCode = "loss_none"
	LossUnknown        ProblemCode = "loss_unknown"
	LossStandalone     ProblemCode = "loss_standalone"
	LossQuorum         ProblemCode = "loss_quorum"
	LossRoute          ProblemCode = "loss_route"
	LossAddress        ProblemCode = "loss_address"
	LossTarget         ProblemCode = "loss_target"
	LossArtifact       ProblemCode = "loss_artifact"
	LossRestart        ProblemCode = "loss_restart"
	LossOutage         ProblemCode = "loss_outage"
	LossNoRoom         ProblemCode = "loss_no_room"
	LossRunsOnce       ProblemCode = "loss_runs_once"
	LossVolume         ProblemCode = "loss_volume"
	LossLastCopy       ProblemCode = "loss_last_copy"
	LossStaleCopy      ProblemCode = "loss_stale_copy"
	LossFailover       ProblemCode = "loss_failover"
	LossManualFailover ProblemCode = "loss_manual_failover"
	LossMember         ProblemCode = "loss_member"
	LossMajority       ProblemCode = "loss_majority"
)

// The other findings that only the check of a cluster has. It also uses some codes of problems.
const (
	FindingUnencrypted    ProblemCode = "unencrypted"
	FindingLastComparison ProblemCode = "last_comparison"
	FindingLastBackup     ProblemCode = "last_backup"
	FindingLastSnapshot   ProblemCode = "last_snapshot"
	FindingLastDrill      ProblemCode = "last_drill"
	FindingNoDrill        ProblemCode = "no_drill"
	FindingUnscheduled    ProblemCode = "backup_unscheduled"
	FindingUnsaved        ProblemCode = "backup_incomplete"
	FindingRestoreLacks   ProblemCode = "restore_lacks"
	FindingRestoreUnknown ProblemCode = "restore_unknown"
)
