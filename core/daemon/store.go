package daemon

import (
	"context"
	"errors"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/feature/backup/restore"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/raftstore"
)

func (d *Daemon) openDir(context.Context) (err error) {
	d.dir, err = datadir.Open(d.cfg.DataDir, true)
	if err != nil {
		return err
	}
	if err := d.dir.CheckNoClone(d.cfg.Node); err != nil {
		return errors.Join(err, d.dir.Close())
	}

	if d.dir.HasStore() && d.dir.IsRenamed(d.cfg.Cluster) {
		d.cfg.Cluster = ""
	}
	return nil
}

func (d *Daemon) openStore(ctx context.Context) (err error) {
	if err := d.checkStoreIsNotLost(); err != nil {
		return err
	}

	config := raftstore.Config{
		Dir: d.dir.File("store"), Node: d.cfg.Node, Cluster: d.cfg.Cluster, Logger: d.log.Named("store"),
		Observer: d.telemetry, Now: d.wall.Now,
	}
	config.FSM.OpenDamaged = true // see awaitUsableStore
	if d.member != nil {
		config.Heartbeat = d.cfg.Membership.Heartbeat
		d.member.store(&config)
		config.Forward = measuredForwarder{d.member.forwarder, d.telemetry}
	}
	if request, _ := restore.Pending(d.dir); request != nil { // restoreStaged reports an error
		config.Join = false // a former member must lead to restore
	}
	d.store, err = raftstore.Open(ctx, config)
	if err != nil {
		return d.adviseOnDamage(err)
	}
	if err := d.restoreStaged(ctx); err != nil {
		return errors.Join(err, d.store.Close())
	}
	if err := d.checkStoreIsNotOlder(); err != nil {
		return errors.Join(err, d.store.Close())
	}
	if d.member != nil {
		d.serveMesh()
	}
	d.background("store", d.watchStore)
	return nil
}

// ErrRestored ends a daemon whose store was replaced. The next start reads the log from the beginning. Drivers and
// instances continue.
var ErrRestored = errors.New("the store's content was replaced as a whole")

func (d *Daemon) startState(ctx context.Context) error {
	if err := d.awaitUsableStore(ctx); err != nil {
		return err
	}
	d.state = state.New(measuredStore{d.store, d.telemetry})
	d.store.PackIf(d.checkPackedFormat)
	d.store.RecordClockIf(func() bool {
		view := d.state.View()
		return view.Seq() > 0 && state.HasLevel(view, core.LevelVerified)
	})
	ended := make(chan error, 1)
	d.background("state", func(ctx context.Context) error {
		err := d.state.Run(ctx)
		if ctx.Err() == nil && core.CodeOf(err) == core.CodeUnavailable {
			err = ErrRestored // by a restore, or by the leader, because this node was too far behind
		}
		ended <- err
		return err
	})
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ready := make(chan error, 1)
	go func() { ready <- d.state.Ready(ctx) }()
	select {
	case err := <-ready:
		if err != nil {
			return err
		}
	case err := <-ended:
		return err
	}
	return cluster.CheckLevel(d.state.View(), d.cfg.level(), d.cfg.Version)
}

// current waits until the view has everything that was committed before the call.
func (d *Daemon) current(ctx context.Context) error {
	seq, err := d.store.ReadIndex(ctx)
	if err != nil {
		return err
	}
	return d.state.Wait(ctx, seq)
}

// waitsForRestart keeps a daemon that is about to start again from reporting that it is ready.
func (d *Daemon) waitsForRestart() string {
	if errors.Is(context.Cause(d.ctx), ErrRestored) {
		return "its restart with the restored state"
	}
	return ""
}
