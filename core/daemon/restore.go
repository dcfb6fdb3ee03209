package daemon

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/feature/backup/restore"
	"github.com/instarhq/instar/core/platform/bucket"
	"github.com/instarhq/instar/core/server"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/raftstore"
)

// restorable provides the store for a restore.
type restorable struct{ *raftstore.Store }

// RestoreAnd implements restore.Store.
func (r restorable) RestoreAnd(
	ctx context.Context, content io.Reader, meta core.Meta, corrections func(restore.Lister) ([]core.Op, error),
) (core.Receipt, error) {
	return r.Store.RestoreAnd(ctx, content, meta, func(snapshot raftstore.Lister) ([]core.Op, error) { return corrections(snapshot) })
}

// restored describes this node for a restore of its state.
func (d *Daemon) restored() *restore.Node {
	node := &restore.Node{Name: d.cfg.Node, Dir: d.dir, Store: restorable{d.store}, Logger: d.log}
	if d.member != nil {
		node.Address = d.member.address
	}
	return node
}

// restoreStaged restores a prepared snapshot into the new store.
func (d *Daemon) restoreStaged(ctx context.Context) error {
	begun, err := d.restored().Begin(ctx)
	if err != nil || begun.Record == nil {
		return err
	}
	m := d.member
	m.mu.Lock()
	defer m.mu.Unlock()
	m.record = begun.Record
	if begun.Receipt != nil {
		m.restored <- *begun.Receipt
	}
	return nil
}

// Restore implements api.Snapshots: it restores a running cluster from a snapshot.
func (s *snapshots) Restore(ctx context.Context, meta core.Meta, file io.Reader, options server.RestoreOptions) (core.Receipt, error) {
	d := s.daemon
	node, before := d.restored(), d.store.Origin()
	if !options.AcceptLostSecrets {
		node.Keys = d.secrets
	}
	receipt, err := node.RestoreRunning(ctx, meta, file, options.Rebuild, d.dir.File(scratchDir))
	if origin := d.store.Origin(); origin != before { // also after an error, such as a client that has disconnected
		d.awaitOrigin(origin)
		err = errors.Join(err, d.artifacts.Load())
	}
	return receipt, err
}

// reloadLimit is the time for which a restore waits until the view has the restored state.
const reloadLimit = time.Minute

// awaitOrigin waits until the view has the state after a restore. With the earlier view, the data of the snapshot's volumes
// would seem unneeded, and be deleted.
func (d *Daemon) awaitOrigin(origin string) {
	watch := d.state.Watch()
	defer watch.Stop()
	ctx, cancel := context.WithTimeout(d.ctx, reloadLimit)
	defer cancel()
	for state.Lineages.Seq(d.state.View(), origin) == 0 && ctx.Err() == nil {
		select {
		case <-watch.Changed():
			watch.Take()
		case <-ctx.Done():
		}
	}
}

// RestoreFrom implements api.Snapshots.
func (s *snapshots) RestoreFrom(ctx context.Context, meta core.Meta, address string, options server.RestoreOptions) (core.Receipt, error) {
	file, err := bucket.OpenFile(ctx, address)
	if err != nil {
		return core.Receipt{}, err
	}
	defer func() { _ = file.Close() }() // only read
	return s.Restore(ctx, meta, file, options)
}

// restore starts a new cluster from a snapshot, on a node that is not a member of one.
func (s *setup) restore(ctx context.Context, meta core.Meta, file io.Reader, from string, rebuild bool) (core.Receipt, error) {
	if from != "" {
		opened, err := bucket.OpenFile(ctx, from)
		if err != nil {
			return core.Receipt{}, err
		}
		defer func() { _ = opened.Close() }() // only read
		file = opened
	}
	m := s.daemon.member
	record := &cluster.Record{Phase: cluster.PhaseFounding, Node: s.daemon.cfg.Node}
	err := m.choose(record, func() error {
		request, err := restore.Keep(s.daemon.dir, file, meta, rebuild)
		if err != nil {
			return err
		}
		if name := s.daemon.cfg.Cluster; name != "" && name != request.Manifest.Cluster {
			return errors.Join(core.Errorf(core.CodeInvalid, "the snapshot is of cluster %q, the configuration names %q", request.Manifest.Cluster, name),
				restore.Forget(s.daemon.dir))
		}
		record.Name = request.Manifest.Cluster
		return nil
	})
	if err != nil {
		return core.Receipt{}, err
	}
	s.chosen <- record
	select {
	case receipt := <-m.restored:
		return receipt, nil
	case <-ctx.Done():
		return core.Receipt{}, ctx.Err()
	case <-s.daemon.ctx.Done():
		return core.Receipt{}, core.Errorf(core.CodeUnavailable, "instard ends: %w", context.Cause(s.daemon.ctx))
	}
}
