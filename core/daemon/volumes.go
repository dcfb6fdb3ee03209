package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/backups"
	"github.com/instarhq/instar/core/node/volumes/disks"
	"github.com/instarhq/instar/core/node/volumes/fence"
	"github.com/instarhq/instar/core/node/volumes/replica"
	"github.com/instarhq/instar/core/node/volumes/volumecopy"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/guard"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/platform/volumedir"
)

// startFences renews the deadlines of guarded instances. It starts early, because after a crash they are near.
func (d *Daemon) startFences(context.Context) error {
	d.fences = &fence.Renewer{
		Node: d.cfg.Node, State: d.state, Current: d.current, HasStarted: d.hasSettledAgent,
		Guards: guard.Fences{Dir: d.dir.File(datadir.Fences), Logger: d.log.Named("fence")},
	}
	d.background("fences", d.fences.Run)
	return nil
}

func (d *Daemon) hasSettledAgent() bool {
	return d.hasAgent.Load() && d.beats.agent.Load().Settled()
}

// leaveFences gives guarded instances the time for a restart of the daemon.
func (d *Daemon) leaveFences() {
	if d.fences == nil {
		return
	}
	err := d.fences.Leave(d.ctx)
	if err != nil {
		d.log.Warn(`instances with failover = "auto" get no extra time, and are killed unless instard returns at once`,
			"error", err)
	}
}

// startVolumeCopies answers the nodes that fetch volumes from this one.
func (d *Daemon) startVolumeCopies(context.Context) error {
	dir, logger := volumedir.Dir(d.volumesConfig().Dir), d.log.Named("volumes")
	d.volumes = &volumecopy.Exchange{
		Node: d.cfg.Node, Dir: dir, State: d.state, Current: d.current, Layer: d.mesh.Protocol(mesh.Volume), Logger: logger,
	}
	d.volumes.FindLacks = d.backupWorker().FindLacks
	d.replicas = d.newReplicas(d.volumes.DialReplicas)
	d.volumes.Replicas = d.replicas.Serve
	d.features.Volumes.Disks, d.features.Volumes.Holders = d.volumes, d.replicas // the API starts later
	d.background("transfers of volumes", d.volumes.Run)
	return nil
}

// askLacks asks another node what it would lack for a restore.
func (d *Daemon) askLacks(ctx context.Context, node string, parts []core.BackupTransfer) (backups.Lacks, error) {
	if d.volumes == nil {
		return backups.Lacks{}, errors.New("this node is not a member of a cluster")
	}
	return d.volumes.AskLacks(ctx, node, parts)
}

func (d *Daemon) newReplicas(dial func(context.Context, string) (net.Conn, error)) *replica.Node {
	return replica.New(replica.Config{
		Node: d.cfg.Node, Dir: volumedir.Dir(d.volumesConfig().Dir), State: d.state, Current: d.current, Dial: dial,
		Agent: d.managingAgent, Bandwidth: d.cfg.VolumeBandwidth, Logger: d.log.Named("volumes"),
		VerifyEvery: d.cfg.VerifyEvery, VerifyRate: d.cfg.VerifyRate,
	})
}

// startVolumeSweep keeps the copies of this node, and sweeps its former data. After a restore, a standalone node may
// have such data, too.
func (d *Daemon) startVolumeSweep(context.Context) error {
	if d.replicas == nil {
		d.replicas = d.newReplicas(func(context.Context, string) (net.Conn, error) {
			return nil, errors.New("this node is not a member of a cluster")
		})
	}
	d.background("copies of volumes", func(ctx context.Context) error { return d.state.RunUnfrozen(ctx, d.replicas.Run) })
	return nil
}

// startDiskTests reports the disks of volumes that hang, or that refuse writes.
func (d *Daemon) startDiskTests(context.Context) error {
	dir, err := filepath.Abs(d.volumesConfig().Dir)
	if err != nil {
		return fmt.Errorf("directory of the volumes: %w", err)
	}

	watcher := &disks.Watcher{Node: d.cfg.Node, Dir: dir, State: d.state, Logger: d.log.Named("disks")}
	d.background("tests of disks", func(ctx context.Context) error { return d.state.RunUnfrozen(ctx, watcher.Run) })
	return nil
}

func (d *Daemon) managingAgent() (replica.Agent, error) {
	a := d.beats.agent.Load()
	if a == nil || !a.IsManaging() {
		return nil, errors.New("instard is starting")
	}
	return a, nil
}

// heldCopies describes the copies of volumes on this node.
func (d *Daemon) heldCopies() []core.VolumeReplicaView {
	if d.replicas == nil {
		return nil
	}
	return d.replicas.Held()
}
