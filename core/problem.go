package core

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Risk is a problem: something that has broken, or may cause an outage.
type Risk struct { //nolint:recvcheck // WithHint completes a literal, which has no address
	Code     ProblemCode `json:"code,omitempty"`
	Severity Severity    `json:"severity"`
	Node     string      `json:"node,omitempty"`
	Message  string      `json:"message"`
	Hint     string      `json:"hint,omitempty"` // what an operator can do
	// Remedies are the commands in Hint; nil: none, or the server is older.
	Remedies *Remedies `json:"remedies,omitempty"`
	// Service and Host say what it is about: one service, or the certificate of one host. A token with limited reads
	// sees it only if that is its own.
	Service string `json:"service,omitempty"`
	Host    string `json:"host,omitempty"`
	// Subject is the name of anything else that it is about, such as a task, a secret or a directory.
	Subject string    `json:"subject,omitempty"`
	Since   time.Time `json:"since,omitzero"`  // zero: not known yet
	Cause   *Failure  `json:"cause,omitempty"` // nil: Message has it
	// Next is what instar does by itself, and NextAt is when; zero: now, or not known.
	Next   string    `json:"next,omitempty"`
	NextAt time.Time `json:"next_at,omitzero"`
	// CausedBy names the problem of the same list from which this one follows; zero: none. That one has no CausedBy.
	CausedBy ProblemRef `json:"caused_by,omitzero"`
	// Brief is Message without what the message of CausedBy says; empty: Message repeats nothing.
	Brief string `json:"brief,omitempty"`
	// Loss is set in the findings of the check of a cluster that are about the loss of Node.
	Loss *Loss `json:"loss,omitempty"`
}

// SetHint replaces the hint and its commands.
func (r *Risk) SetHint(h Hint) { r.Hint, r.Remedies = h.Text, h.Remedies }

// Advice returns the hint with its commands.
func (r *Risk) Advice() Hint { return Hint{Text: r.Hint, Remedies: r.Remedies} }

// WithHint returns a copy of r with a hint, which is formatted as by Hintf.
func (r Risk) WithHint(format string, args ...any) Risk {
	r.SetHint(Hintf(format, args...))
	return r
}

// ProblemRef names the problem that has these values.
type ProblemRef struct {
	Code    ProblemCode `json:"code"`
	Service string      `json:"service,omitempty"`
	Node    string      `json:"node,omitempty"`
	Host    string      `json:"host,omitempty"`
	Subject string      `json:"subject,omitempty"`
}

// Ref returns what the effects of a problem have as CausedBy.
func (r *Risk) Ref() ProblemRef {
	return ProblemRef{Code: r.Code, Service: r.Service, Node: r.Node, Host: r.Host, Subject: r.Subject}
}

// Key identifies a problem while its words and its severity change.
func (r *Risk) Key() string {
	return strings.Join([]string{string(r.Code), r.Service, r.Node, r.Host, r.Subject}, "/")
}

// Compare returns a positive number if s is worse than other, and a negative one if other is worse.
func (s Severity) Compare(other Severity) int {
	order := []Severity{SeverityNotice, SeverityWarning, SeverityCritical}
	return cmp.Compare(slices.Index(order, s), slices.Index(order, other))
}

// SortRisks puts the worst problems first, and keeps the order of the others.
func SortRisks(risks []Risk) {
	slices.SortStableFunc(risks, func(a, b Risk) int { return b.Severity.Compare(a.Severity) })
}

// KindProblem is the kind of a LastingProblem. Since level 10.
const KindProblem Kind = "problem"

// LastingProblem records that a problem has lasted for a while, as it was then. Events, notifications and metrics come
// from it. It is deleted when the problem has ended.
type LastingProblem struct {
	Format int `json:"format"`
	Risk
}

// ProblemCode names a kind of problems for programs. docs/reference/problems.md explains each one. Later versions add
// more.
type ProblemCode string

// The problems of services.
const (
	ProblemCrashLoop           ProblemCode = "crash_loop"
	ProblemOutOfMemory         ProblemCode = "out_of_memory"
	ProblemUnhealthy           ProblemCode = "unhealthy"
	ProblemInstanceUnreachable ProblemCode = "instance_unreachable"
	ProblemNotServing          ProblemCode = "not_serving"
	ProblemServiceWaiting      ProblemCode = "service_waiting"
	ProblemNoRoom              ProblemCode = "no_room"
	ProblemWaitsForNode        ProblemCode = "waits_for_node"
	ProblemCalleeDown          ProblemCode = "callee_down"
	ProblemCalleeElsewhere     ProblemCode = "callee_elsewhere"
	ProblemRequestsFail        ProblemCode = "requests_fail"
	ProblemRolloutFailed       ProblemCode = "rollout_failed"
	ProblemRolloutWaits        ProblemCode = "rollout_waits"
	ProblemRollbackSlow        ProblemCode = "rollback_slow"
	ProblemMaintenance         ProblemCode = "maintenance"
	ProblemDrift               ProblemCode = "drift"
	ProblemMisplaced           ProblemCode = "misplaced"
	ProblemLimitNotEnforced    ProblemCode = "limit_not_enforced"
	ProblemMetricsUnread       ProblemCode = "metrics_unread"
	ProblemUnobserved          ProblemCode = "unobserved"
	ProblemIrreplaceable       ProblemCode = "irreplaceable"
	ProblemNotDestroyed        ProblemCode = "not_destroyed"
	ProblemTaskFailed          ProblemCode = "task_failed"
	ProblemTaskMissed          ProblemCode = "task_missed"
	ProblemTaskPaused          ProblemCode = "task_paused"
	ProblemEnvironmentCopy     ProblemCode = "environment_copy"
	ProblemSourceFails         ProblemCode = "source_fails"
	ProblemSourcePaused        ProblemCode = "source_paused"
	ProblemSourceDiffers       ProblemCode = "source_differs"
)

// The problems of ensembles.
const (
	ProblemEnsembleNotReady  ProblemCode = "ensemble_not_ready"
	ProblemEnsembleNoPrimary ProblemCode = "ensemble_no_primary"
	ProblemEnsembleTogether  ProblemCode = "ensemble_together"
)

// The problems of traffic.
const (
	ProblemRouteFails   ProblemCode = "route_fails"
	ProblemRouteOverlap ProblemCode = "route_overlap"
	ProblemAddress      ProblemCode = "address"
	ProblemCertificate  ProblemCode = "certificate"
)

// The problems of data.
const (
	ProblemVolumeLost       ProblemCode = "volume_lost"
	ProblemVolumeReverted   ProblemCode = "volume_reverted"
	ProblemVolumeSource     ProblemCode = "volume_source"
	ProblemVolumeSnapshot   ProblemCode = "volume_snapshot"
	ProblemDataSetAside     ProblemCode = "data_set_aside"
	ProblemCopyStale        ProblemCode = "copy_stale"
	ProblemCopyMissing      ProblemCode = "copy_missing"
	ProblemCopyDiffered     ProblemCode = "copy_differed"
	ProblemCopyUnverified   ProblemCode = "copy_unverified"
	ProblemArtifactCopies   ProblemCode = "artifact_copies"
	ProblemFailover         ProblemCode = "failover"
	ProblemWritesLost       ProblemCode = "writes_lost"
	ProblemNoFailover       ProblemCode = "no_failover"
	ProblemNoBackup         ProblemCode = "no_backup"
	ProblemBackupFails      ProblemCode = "backup_fails"
	ProblemBackupOverdue    ProblemCode = "backup_overdue"
	ProblemBackupPaused     ProblemCode = "backup_paused"
	ProblemBackupMisdated   ProblemCode = "backup_misdated"
	ProblemDrillFailed      ProblemCode = "drill_failed"
	ProblemDrillOverdue     ProblemCode = "drill_overdue"
	ProblemSnapshots        ProblemCode = "snapshots"
	ProblemRecovery         ProblemCode = "recovery"
	ProblemUnknownInstances ProblemCode = "unknown_instances"
)

// The problems of security.
const (
	ProblemSecretLost          ProblemCode = "secret_lost"
	ProblemSecretOutdated      ProblemCode = "secret_outdated"
	ProblemPolicyViolated      ProblemCode = "policy_violated"
	ProblemPolicyBlocksScaling ProblemCode = "policy_blocks_scaling"
	ProblemVulnerabilities     ProblemCode = "vulnerabilities"
	ProblemAdvisories          ProblemCode = "advisories"
	ProblemNewerArtifact       ProblemCode = "newer_artifact"
	ProblemOutdated            ProblemCode = "outdated"
	ProblemUpdatesUnknown      ProblemCode = "updates_unknown"
	ProblemAuditStream         ProblemCode = "audit_stream"
	ProblemTokenExpires        ProblemCode = "token_expires"
	ProblemExpiresSoon         ProblemCode = "expires_soon"
	ProblemPilesUp             ProblemCode = "piles_up"
)

// The problems of nodes and of the cluster.
const (
	ProblemNoLeader        ProblemCode = "no_leader"
	ProblemQuorum          ProblemCode = "quorum"
	ProblemSingleVoter     ProblemCode = "single_voter"
	ProblemNodeDown        ProblemCode = "node_down"
	ProblemNodeDrained     ProblemCode = "node_drained"
	ProblemDrainBlocked    ProblemCode = "drain_blocked"
	ProblemIsolated        ProblemCode = "isolated"
	ProblemLogForked       ProblemCode = "log_forked"
	ProblemMember          ProblemCode = "member"
	ProblemNodeCertificate ProblemCode = "node_certificate"
	ProblemVersions        ProblemCode = "versions"
	ProblemSettingsDiffer  ProblemCode = "settings_differ"
	ProblemClock           ProblemCode = "clock"
	ProblemFirewall        ProblemCode = "firewall"
	ProblemLink            ProblemCode = "link"
	ProblemDNS             ProblemCode = "dns"
	ProblemUnguarded       ProblemCode = "unguarded"
	ProblemDriver          ProblemCode = "driver"
	ProblemDiskFull        ProblemCode = "disk_full"
	ProblemDiskFails       ProblemCode = "disk_fails"
	ProblemStoreDamaged    ProblemCode = "store_damaged"
	ProblemMemoryLow       ProblemCode = "memory_low"
	ProblemMachine         ProblemCode = "machine"
	ProblemImbalance       ProblemCode = "imbalance"
)
