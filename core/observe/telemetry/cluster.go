package telemetry

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/retention"
	"github.com/instarhq/instar/core/state"
)

var (
	nodeState = gauge("instar_node_state",
		"1 for the state of a node (ready, unreachable, down, shut_down), 0 for the others. From the leader only.",
		"node", "state")
	nodeDraining = gauge("instar_node_draining", "Whether a node is drained. From the leader only.", "node")
	nodeBeat     = gauge("instar_node_heartbeat_age_seconds",
		"Time since the leader received the last heartbeat of a node, or since it began to lead. From the leader only.",
		"node")
	members = gauge("instar_cluster_members",
		"Members that are not removed, by role and state. From the leader only.", "role", "state")
	leaseHeld = gauge("instar_lease_held",
		"1 for the node that manages a cluster-scoped target; 0 with an empty node if there is none. From the leader only.",
		"kind", "driver", "target", "node")

	backupFailing = gauge("instar_backup_failing",
		"Whether the latest job of an action (create, check, prune) has failed. From the leader only.", "action")
	backupDeadline = gauge("instar_backup_deadline_timestamp_seconds",
		"When a scheduled backup is overdue, unless a complete one is made. From the leader only.")
	snapshotLast = gauge("instar_snapshot_last_success_timestamp_seconds",
		"When a schedule's newest snapshot was taken. From the leader only.", "schedule")
	snapshotBytes = gauge("instar_snapshot_last_size_bytes",
		"Size of a schedule's newest snapshot. From the leader only.", "schedule")
	snapshotInterval = gauge("instar_snapshot_interval_seconds",
		"The interval of a snapshot schedule. From the leader only.", "schedule")
	snapshotFailing = gauge("instar_snapshot_failing",
		"Whether a schedule's newest attempt failed. From the leader only.", "schedule")
	drillLast   = gauge("instar_drill_timestamp_seconds", "When a restore drill was done last. From the leader only.")
	drillFailed = gauge("instar_drill_failed", "Whether the last restore drill failed. From the leader only.")

	recoveryActive = gauge("instar_recovery_active",
		"1 from a restore until what runs matches the restored state. From the leader only.")
	recoveryWaits = gauge("instar_recovery_waits_for_approval",
		"1 from a restore until its recovery is approved: nothing is changed or replaced meanwhile. From the leader only.")
)

// nodeShutDown replaces core.NodeDown for a machine that has shut down in order.
const nodeShutDown core.NodeState = "shut_down"

var nodeStates = []core.NodeState{core.NodeReady, core.NodeUnreachable, core.NodeDown, nodeShutDown}

// addClusterMetrics adds the metrics of the cluster's state. Only the leader exports them.
func (o output) addClusterMetrics(s *Sources) {
	view := s.View()
	o.addProblems(view)
	o.addServices(view)
	o.addScaling(view, time.Now())
	o.addAges(view, time.Now())
	o.addTasks(view)
	o.addVolumes(view)
	o.addPolicies(view, time.Now())
	o.addVulnerabilities(view, time.Now())
	o.addMachines(view)
	o.addAdvisories(view)
	o.addSecrets(view)
	o.addCertificates(view)
	o.addGitSources(view)
	o.addEnvironments(view)
	o.addRoutes(view)
	o.addNodes(s, view)
	o.addStreams(s, view, time.Now())
	o.addLoops(s)
	for _, l := range state.Leases.All(view) {
		o.addBool(leaseHeld, l.Node != "", l.Kind, l.Driver, l.Target, l.Node)
	}
	for name, sched := range state.Schedules.All(view) {
		o.add(snapshotInterval, sched.Every.Std().Seconds(), name)
		o.addBool(snapshotFailing, sched.Failing != nil, name)
		if sched.Last != nil {
			o.addTime(snapshotLast, sched.Last.Time, name)
			o.add(snapshotBytes, float64(sched.Last.Bytes), name)
		}
	}
	if repository, err := state.BackupRepository(view); err == nil {
		for _, action := range []core.BackupAction{core.BackupCreate, core.BackupCheck, core.BackupPrune} {
			o.addBool(backupFailing, repository.Failing[action].Error != "", string(action))
		}
		if deadline := retention.Deadline(&repository); !deadline.IsZero() {
			o.addTime(backupDeadline, deadline)
		}
	}
	if drill, done := state.Drills.Get(view, core.DrillObject); done {
		o.addTime(drillLast, drill.At)
		o.addBool(drillFailed, drill.Failure != "")
	}
	_, recovering := state.Recoveries.Get(view, core.RecoveryObject)
	o.addBool(recoveryActive, recovering)
	o.addBool(recoveryWaits, state.IsFrozen(view))
}

// addNodes adds the state of all nodes and the number of members.
func (o output) addNodes(s *Sources, view *state.View) {
	type membership struct {
		role  core.Role
		state core.MemberState
	}
	count := map[membership]int{}
	for _, m := range state.Members.All(view) {
		if m.State != core.MemberRemoved {
			count[membership{m.Role, m.State}]++
		}
	}
	for m, n := range count {
		o.add(members, float64(n), string(m.role), string(m.state))
	}
	for name := range state.Nodes.All(view) {
		member, there := state.Members.Get(view, name)
		if there && member.State == core.MemberRemoved {
			continue
		}
		status, noted := state.NodeStatuses.Get(view, name)
		if !noted {
			status.State = core.NodeReady
		}
		if status.Planned {
			status.State = nodeShutDown
		}
		for _, st := range nodeStates {
			o.addBool(nodeState, status.State == st, name, string(st))
		}
		o.addBool(nodeDraining, member.Drain != nil, name)
		if sight, ok := s.Look(name); ok {
			o.add(nodeBeat, sight.Silent.Seconds(), name)
		}
	}
}
