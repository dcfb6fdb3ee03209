package daemon

import (
	"context"
	"slices"
)

// part is a component of a daemon.
type part struct {
	name  string
	on    nodeKind
	start func(context.Context) error
	stop  func() error // nil: it stops with the daemon's context
}

// nodeKind says which nodes have a part.
type nodeKind int

const (
	everyNode  nodeKind = iota
	memberOnly          // nodes with a cluster block in their configuration
	singleOnly          // nodes without one
)

// parts returns the components of this daemon, in the order of their start. Each may use those before it.
func (d *Daemon) parts() []part {
	all := []part{
		{"data directory", everyNode, d.openDir, func() error { return d.dir.Close() }},
		{"requests to restart", everyNode, d.watchRestarts, nil},
		{"metrics address", everyNode, d.startMetrics, d.stopMetrics},
		{"cluster address", memberOnly, d.openMember, func() error { return d.member.close() }},
		// A member's socket answers early: `instar cluster init` and `join` need it before the node is a member, and
		// status requests before the replica is current.
		{"API socket", memberOnly, d.startSetup, d.server.Stop},
		{"membership", memberOnly, d.awaitMembership, nil},
		{"store", everyNode, d.openStore, func() error { return d.store.Close() }},
		{"identity of the cluster", memberOnly, d.awaitIdentity, nil},
		{"state", everyNode, d.startState, nil},
		{"mark of the store", everyNode, d.startMarking, nil},
		{"fences", memberOnly, d.startFences, nil},
		{"drills", everyNode, d.startDrills, nil},
		{"drivers", everyNode, d.startDrivers, func() error { return d.host.Close() }},
		{"departure", memberOnly, func(context.Context) error { return nil }, d.endTraffic},
		{"members", memberOnly, d.startCluster, nil},
		{"relay", memberOnly, d.startRelay, nil},
		{"secrets", everyNode, d.startSecrets, nil},
		{"artifacts", everyNode, d.startArtifacts, nil},
		{"SBOMs", everyNode, d.startSBOMs, nil},
		{"measurements", everyNode, d.startMeasuring, d.stopMeasuring},
		{"metrics queries", everyNode, d.startQueries, nil},
		{"features", everyNode, d.startFeatures, nil},
		{"heartbeat", everyNode, d.startHeartbeat, nil},
		{"shutdown", everyNode, d.startShutdown, nil},
		{"problems", everyNode, d.startProblems, nil},
		{"leader", everyNode, d.startLeader, nil},
		{"links", everyNode, d.startLinks, nil},
		{"copies of volumes", memberOnly, d.startVolumeCopies, nil},
		{"former data of volumes", everyNode, d.startVolumeSweep, nil},
		{"tests of disks", everyNode, d.startDiskTests, nil},
		{"output of instances", everyNode, d.startOutput, nil},
		{"agent", everyNode, d.startAgent, nil},
		{"floating addresses", memberOnly, d.startAddresses, d.stopAddresses},
		{"transfers of backups", everyNode, d.startTransfers, nil},
		{"machine", everyNode, d.startMachine, nil},
		{"telemetry", everyNode, d.startTelemetry, d.stopTelemetry},
		{"API", singleOnly, d.startAPI, d.server.Stop},
		{"API", memberOnly, d.startMemberAPI, nil},
	}
	others := memberOnly
	if d.cfg.Membership != nil {
		others = singleOnly
	}
	return slices.DeleteFunc(all, func(p part) bool { return p.on == others })
}
