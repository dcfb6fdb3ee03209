package daemon

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster/members"
	"github.com/instarhq/instar/core/daemon/features"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/feature/backup"
	"github.com/instarhq/instar/core/feature/gitsource"
	"github.com/instarhq/instar/core/node/artifacts"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// startArtifacts starts the exchange of artifacts between drivers, snapshots and other nodes.
func (d *Daemon) startArtifacts(context.Context) (err error) {
	allowed := d.volumesConfig()
	d.artifacts, err = artifacts.New(artifacts.Config{
		Node: d.cfg.Node, DataDir: d.cfg.DataDir, State: d.state, Host: d.host, Mesh: d.mesh, Logger: d.log,
		CheckVolumes: allowed.CheckDeclared,
	})
	if err != nil {
		return err
	}
	d.background("artifacts", d.artifacts.Run)
	return nil
}

// startOperations creates the commands of operators, and the controller of Git sources, which the API and the leader share.
func (d *Daemon) startOperations(context.Context) error {
	d.operations = deploy.New(deploy.Config{
		State: d.state, Node: d.cfg.Node, DataDir: d.cfg.DataDir, Resolver: d.artifacts, Signatures: d.artifacts,
		History: d.store, Secrets: d.secrets, Now: d.clock.Now,
	})
	d.gitSources = gitsource.New(gitsource.Config{
		State: d.state, Verbs: d.operations, Secrets: d.secrets, Authorize: d.operations.Authorize,
		Cluster: d.store.ClusterName, Now: d.clock.Now, Logger: d.log,
	})
	return nil
}

// startLeader runs the loops of the leader whenever this node leads.
func (d *Daemon) startLeader(context.Context) error {
	config := features.Config{
		Liveness: d.beats.tracker, Analyses: d.analyses(), Scaling: d.scaling(), Streams: d.streams(),
		Patching: d.patching(), Policies: d.policies(), Certificates: d.acme(), Sources: d.gitSources,
		Backup: backup.Config{Repository: d.snapshots.Repository, Volumes: d.operations, Cluster: d.store.ClusterName()},
	}
	if m := d.cfg.Membership; m != nil {
		config.Members = &members.Config{
			Node: d.cfg.Node, Cluster: d.member.cluster, State: d.state, Raft: raftMembers{d.store}, Level: m.Level,
			Every: m.Every, Stable: m.Stable, Now: d.wall.Now, Steady: d.clock.Now, Logger: d.log,
		}
	}
	runner := &loop.Runner{
		State: d.state, Lead: d.store.Lead, CatchUp: d.prepareLead, Strict: d.cfg.StrictLoops, Metrics: &d.loops,
		Now: d.clock.Now, Logger: d.log,
	}
	d.background("leader", func(ctx context.Context) error { return runner.Run(ctx, features.Loops(&config)) })
	return nil
}

// waiting describes what a service waits for.
func (d *Daemon) waiting(view *state.View, service string) string {
	return planning.Waiting(view, service, d.clock.Now())
}

// drained describes the progress of draining a node.
func (d *Daemon) drained(view *state.View, node string) (core.DrainView, error) {
	return deploy.Drained(view, node, d.clock.Now())
}
