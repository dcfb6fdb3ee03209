package daemon

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster/members"
	"github.com/instarhq/instar/core/daemon/features"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/node/artifacts"
	"github.com/instarhq/instar/core/node/uploads"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// startArtifacts starts the exchange of artifacts between drivers, snapshots and other nodes.
func (d *Daemon) startArtifacts(context.Context) (err error) {
	received, err := uploads.Open(d.dir.File(datadir.Uploads), d.cfg.MaxUploadBytes)
	if err != nil {
		return err
	}
	d.background("uploads", received.Run)
	allowed := d.volumesConfig()
	d.artifacts, err = artifacts.New(artifacts.Config{
		Node: d.cfg.Node, DataDir: d.cfg.DataDir, State: d.state, Host: d.host, Mesh: d.mesh, Logger: d.log,
		CheckVolumes: allowed.CheckDeclared, Uploads: received, ReadBackup: d.backupWorker().ReadImage,
		Current: d.current, Volumes: allowed,
	})
	if err != nil {
		return err
	}
	d.background("artifacts", d.artifacts.Run)
	if d.cfg.Sandbox != nil {
		return nil // a drill has room only for the images that it runs
	}
	d.background("copies of artifacts", func(ctx context.Context) error { return d.artifacts.KeepCopies(ctx, &d.copies) })
	return nil
}

// startLeader runs the loops of the leader whenever this node leads.
func (d *Daemon) startLeader(context.Context) error {
	config := features.Leader{
		Engine: d.engine, Liveness: d.beats.tracker, Analyses: d.analyses(), Problems: d.problems, Features: d.features,
	}
	if m := d.cfg.Membership; m != nil {
		config.Kernels = d.mesh.IsSilent
		config.Members = &members.Config{
			Node: d.cfg.Node, Cluster: d.member.cluster, State: d.state, Raft: raftMembers{d.store}, Level: m.Level,
			Every: m.Every, Stable: m.Stable, Now: d.wall.Now, Steady: d.clock.Now, Logger: d.log,
		}
	}
	runner := &loop.Runner{
		State: d.state, Lead: d.store.Lead, CatchUp: d.prepareLead, Strict: d.cfg.StrictLoops, Metrics: &d.loops,
		Now: d.clock.Now, Logger: d.log,
	}
	d.background("leader", func(ctx context.Context) error { return runner.Run(ctx, features.Loops(config)) })
	return nil
}

// waiting describes what a service waits for.
func (d *Daemon) waiting(view *state.View, service string) core.Waits {
	return planning.Waits(view, service, d.clock.Now())
}
