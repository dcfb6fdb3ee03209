package state

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
)

// All kinds of objects in the store. Each has the level of stored formats that introduced it, the field with its format
// number, and its index keys. An object is written only if every member of the cluster can read that level.
var (
	Services  = register(core.KindService, 1, func(v *core.Service) int { return v.Format }, nil)
	Revisions = register(core.KindRevision, 1, func(v *core.Revision) int { return v.Format }, func(v core.Revision) keys {
		return keys{service: v.Service, parent: ContentKey(v.Service, v.Digest)}
	})
	Configs   = register(core.KindConfig, 1, func(v *core.Config) int { return v.Format }, nil)
	Instances = register(core.KindInstance, 1, func(v *core.Instance) int { return v.Format }, func(v core.Instance) keys {
		if v.Run != "" { // an instance of a task does not count as one of its service
			return keys{node: v.Node, parent: v.Run}
		}
		return keys{service: v.Service, node: v.Node}
	})
	InstanceStatuses = register(core.KindInstanceStatus, 1, func(v *core.InstanceStatus) int { return v.Format },
		func(v core.InstanceStatus) keys {
			if v.Run != "" {
				return keys{node: v.Node, parent: v.ID}
			}
			return keys{service: v.Service, node: v.Node, parent: v.ID}
		})
	Rollouts = register(core.KindRollout, 1, func(v *core.Rollout) int { return v.Format }, func(v core.Rollout) keys {
		return keys{service: v.Service}
	})
	Routes = register(core.KindRoute, 1, func(v *core.Route) int { return v.Format }, func(v core.Route) keys {
		return keys{service: v.Service}
	})
	RouteStatuses = register(core.KindRouteStatus, 1, func(v *core.RouteStatus) int { return v.Format },
		func(v core.RouteStatus) keys {
			return keys{node: v.Node, parent: v.Route}
		})
	Checks = register(core.KindCheck, 1, func(v *core.Check) int { return v.Format }, func(v core.Check) keys {
		return keys{service: v.Service, node: v.Node, parent: v.Rollout}
	})
	Verdicts = register(core.KindVerdict, core.LevelDelivery, func(v *core.Verdict) int { return v.Format },
		func(v core.Verdict) keys {
			return keys{service: v.Service}
		})
	Machines = register(core.KindMachine, core.LevelDelivery, func(v *core.Machine) int { return v.Format }, nil)
	Nodes    = register(core.KindNode, 1, func(v *core.Node) int { return v.Format }, nil)
	Drivers  = register(core.KindDriver, 1, func(v *core.Driver) int { return v.Format },
		func(v core.Driver) keys { return keys{node: v.Node} })
	Lineages     = register(core.KindLineage, 1, func(v *core.Lineage) int { return v.Format }, nil)
	Clusters     = register(core.KindCluster, 1, func(v *core.Cluster) int { return v.Format }, nil)
	Members      = register(core.KindMember, 1, func(v *core.Member) int { return v.Format }, nil)
	NodeStatuses = register(core.KindNodeStatus, 1, func(v *core.NodeStatus) int { return v.Format }, nil)
	Leases       = register(core.KindLease, 1, func(v *core.Lease) int { return v.Format },
		func(v core.Lease) keys { return keys{node: v.Node} })
	Tokens      = register(core.KindToken, 1, func(v *core.Token) int { return v.Format }, nil)
	JoinTokens  = register(core.KindJoinToken, 1, func(v *core.JoinToken) int { return v.Format }, nil)
	Checkpoints = register(core.KindCheckpoint, 1, func(v *core.Checkpoint) int { return v.Format }, nil)
	Schedules   = register(core.KindSchedule, 1, func(v *core.Schedule) int { return v.Format }, nil)
	Recoveries  = register(core.KindRecovery, 1, func(v *core.Recovery) int { return v.Format }, nil)
	Scalings    = register(core.KindScaling, core.LevelScaling, func(v *core.Scaling) int { return v.Format },
		func(v core.Scaling) keys { return keys{service: v.Service} })
	Decisions  = register(core.KindDecision, core.LevelScaling, func(v *core.ScaleDecision) int { return v.Format }, nil)
	Policies   = register(core.KindPolicy, core.LevelPolicies, func(v *core.Policy) int { return v.Format }, nil)
	Exceptions = register(core.KindException, core.LevelPolicies,
		func(v *core.PolicyException) int { return v.Format }, func(v core.PolicyException) keys {
			return keys{service: v.Service}
		})
	Violations = register(core.KindViolation, core.LevelPolicies, func(v *core.PolicyViolation) int { return v.Format },
		func(v core.PolicyViolation) keys {
			return keys{service: v.Service}
		})
	Refusals     = register(core.KindRefusal, core.LevelPolicies, func(v *core.PolicyRefusal) int { return v.Format }, nil)
	PolicySets   = register(core.KindPolicySet, core.LevelPolicies, func(v *core.PolicySet) int { return v.Format }, nil)
	Streams      = register(core.KindStream, core.LevelPolicies, func(v *core.Stream) int { return v.Format }, nil)
	StreamStates = register(core.KindStreamStatus, core.LevelPolicies,
		func(v *core.StreamStatus) int { return v.Format }, nil)
	Drills  = register(core.KindDrill, core.LevelPolicies, func(v *core.Drill) int { return v.Format }, nil)
	Volumes = register(core.KindVolume, core.LevelApplications, func(v *core.Volume) int { return v.Format },
		func(v core.Volume) keys {
			return keys{service: v.Service, node: v.Node}
		})
	VolumeSnapshots = register(core.KindVolumeSnapshot, core.LevelDelivery,
		func(v *core.VolumeSnapshot) int { return v.Format }, func(v core.VolumeSnapshot) keys {
			return keys{service: v.Service, node: v.Node}
		})
	VolumeRestores = register(core.KindVolumeRestore, core.LevelDelivery,
		func(v *core.VolumeRestore) int { return v.Format }, func(v core.VolumeRestore) keys {
			return keys{service: v.Service, node: v.Node}
		})
	VolumeMoves = register(core.KindVolumeMove, core.LevelResilience,
		func(v *core.VolumeMove) int { return v.Format }, func(v core.VolumeMove) keys {
			return keys{service: v.Service, node: v.To}
		})
	VolumeReplicas = register(core.KindVolumeReplica, core.LevelResilience,
		func(v *core.VolumeReplica) int { return v.Format }, func(v core.VolumeReplica) keys {
			return keys{service: v.Service, node: v.Node}
		})
	VolumeStatuses = register(core.KindVolumeStatus, core.LevelDelivery,
		func(v *core.VolumeStatus) int { return v.Format }, func(v core.VolumeStatus) keys {
			return keys{service: v.Service, node: v.Node}
		})
	BackupRepositories = register(core.KindBackupRepository, core.LevelResilience,
		func(v *core.BackupRepository) int { return v.Format }, nil)
	BackupJobs = register(core.KindBackupJob, core.LevelResilience,
		func(v *core.BackupJob) int { return v.Format }, nil)
	BackupTransfers = register(core.KindBackupTransfer, core.LevelResilience,
		func(v *core.BackupTransfer) int { return v.Format }, func(v core.BackupTransfer) keys {
			return keys{service: v.Service, node: v.Node, parent: v.Job}
		})
	BackupStatuses = register(core.KindBackupStatus, core.LevelResilience,
		func(v *core.BackupStatus) int { return v.Format }, nil)
	Problems = register(core.KindProblem, core.LevelResilience,
		func(v *core.LastingProblem) int { return v.Format }, nil)
	Addresses  = register(core.KindAddress, core.LevelResilience, func(v *core.Address) int { return v.Format }, nil)
	Signatures = register(core.KindSignatures, core.LevelApplications,
		func(v *core.Signatures) int { return v.Format }, nil)
	SBOMs      = register(core.KindBill, core.LevelApplications, func(v *core.Bill) int { return v.Format }, nil)
	Advisories = register(core.KindAdvisories, core.LevelApplications,
		func(v *core.AdvisorySource) int { return v.Format }, nil)
	Assessments = register(core.KindAssessment, core.LevelApplications,
		func(v *core.Assessment) int { return v.Format }, nil)
	Matchings = register(core.KindMatching, core.LevelApplications, func(v *core.Matching) int { return v.Format }, nil)
	Triages   = register(core.KindTriage, core.LevelApplications, func(v *core.Triage) int { return v.Format }, nil)
	Blocked   = register(core.KindBlocked, core.LevelApplications,
		func(v *core.BlockedArtifact) int { return v.Format }, nil)
	Deadlines = register(core.KindDeadlines, core.LevelApplications,
		func(v *core.PatchDeadlines) int { return v.Format }, nil)
	Patches   = register(core.KindPatch, core.LevelApplications, func(v *core.Patch) int { return v.Format }, nil)
	Patchings = register(core.KindPatching, core.LevelApplications, func(v *core.Patching) int { return v.Format },
		func(v core.Patching) keys {
			return keys{service: v.Service}
		})
	Tasks = register(core.KindTask, core.LevelApplications, func(v *core.Task) int { return v.Format },
		func(v core.Task) keys {
			return keys{service: v.Service}
		})
	TaskRuns = register(core.KindTaskRun, core.LevelApplications, func(v *core.TaskRun) int { return v.Format },
		func(v core.TaskRun) keys {
			return keys{service: v.Service}
		})
	Secrets      = register(core.KindSecret, core.LevelApplications, func(v *core.Secret) int { return v.Format }, nil)
	SecretValues = register(core.KindSecretValue, core.LevelApplications,
		func(v *core.SecretValue) int { return v.Format }, nil)
	Certificates = register(core.KindCertificate, core.LevelDelivery,
		func(v *core.HostCertificate) int { return v.Format }, nil)
	Environments = register(core.KindEnvironment, core.LevelDelivery,
		func(v *core.Environment) int { return v.Format }, nil)
	Sources      = register(core.KindSource, core.LevelDelivery, func(v *core.Source) int { return v.Format }, nil)
	SourceStates = register(core.KindSourceStatus, core.LevelDelivery,
		func(v *core.SourceStatus) int { return v.Format }, nil)
	RecoveryKeys = register(core.KindRecoveryKey, core.LevelApplications,
		func(v *core.RecoveryKey) int { return v.Format }, nil)
	Isolations   = register(core.KindIsolation, core.LevelOutcomes, func(v *core.Isolation) int { return v.Format }, nil)
	Downloads    = register(core.KindDownload, core.LevelLasting, func(v *core.Download) int { return v.Format }, nil)
	NodeSettings = register(core.KindNodeSettings, core.LevelVerified,
		func(v *core.NodeSettings) int { return v.Format }, nil)
	Findings = register(core.KindFinding, 1, func(v *core.Finding) int { return v.Format }, func(v core.Finding) keys {
		return keys{service: v.Service, node: v.Node}
	})
)

// registration describes a kind.
type registration struct {
	level  int
	decode func(data []byte) (value any, format int, err error)
	keys   func(value any) keys
}

var registered = map[core.Kind]registration{}

// register adds a kind and returns its table. If index is nil, objects are found only by id.
func register[T any](kind core.Kind, level int, format func(*T) int, index func(T) keys) Table[T] {
	registered[kind] = registration{
		level: level,
		decode: func(data []byte) (any, int, error) {
			var v T
			err := json.Unmarshal(data, &v)
			written := format(&v)
			return v, written, err
		},
		keys: func(value any) keys {
			v, ok := value.(T)
			if index == nil || !ok {
				return keys{}
			}
			return index(v)
		},
	}
	return &typedTable[T]{kind}
}

// Kinds returns all kinds of objects, sorted by name.
func Kinds() []core.Kind { return slices.Sorted(maps.Keys(registered)) }
