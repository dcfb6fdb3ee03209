package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"golang.org/x/mod/sumdb/note"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/feature/backup/restore"
	"github.com/instarhq/instar/core/platform/storemark"
	"github.com/instarhq/instar/raftstore"
)

// memberAddress returns the address at which other members reach this node; empty: it is standalone.
func (d *Daemon) memberAddress() string {
	if d.member == nil {
		return ""
	}
	return d.member.address
}

// signer returns this node's key for tree heads, exports and snapshots.
func (d *Daemon) signer() (note.Signer, string, error) {
	secret, public, err := d.dir.Signer(d.store.ClusterName(), d.cfg.Node)
	if err != nil {
		return nil, "", err
	}
	signer, err := note.NewSigner(secret)
	if err != nil {
		return nil, "", fmt.Errorf("signing key %s: %w", d.dir.File("signer.key"), err)
	}
	return signer, public, nil
}

// backupStore implements backup.Store.
type backupStore struct {
	*raftstore.Store
	usedGeneration uint64 // see raftstore.RestoreOptions
}

// RestoreOver implements restore.Store.
func (s backupStore) RestoreOver(
	ctx context.Context, content io.Reader, meta core.Meta, isEmpty func() bool, acceptDamage bool,
	corrections func(restore.Lister) ([]core.Op, error),
) (core.Receipt, error) {
	return s.RestoreWith(ctx, content, meta, raftstore.RestoreOptions{
		IsEmpty: isEmpty, AcceptDamage: acceptDamage, UsedGeneration: s.usedGeneration,
		Besides: func(snapshot raftstore.Lister) ([]core.Op, error) { return corrections(snapshot) },
	})
}

// Snapshot implements backup.Store.
func (s backupStore) Snapshot(ctx context.Context, w io.Writer) (core.TreeHead, core.StoreDamage, error) {
	info, err := s.Store.Snapshot(ctx, w)
	return info.Head, info.Damage, err
}

// tryOut implements snapshot.Scratch: it starts a new store and restores the snapshot there, as on an empty machine.
func tryOut(ctx context.Context, dir string, file io.Reader) (services int, head core.TreeHead, err error) {
	store, err := raftstore.Open(ctx, raftstore.Config{Dir: dir, Node: "drill"})
	if err != nil {
		return 0, head, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	receipt, err := store.Restore(ctx, file, core.VerbSnapshotDrill.By("drill", ""))
	if err != nil {
		return 0, head, err
	}
	object, err := store.Get(ctx, core.KindLineage, receipt.Origin, 0)
	if err != nil {
		return 0, head, err
	}
	var lineage core.Lineage
	if err := json.Unmarshal(object.Value, &lineage); err != nil {
		return 0, head, fmt.Errorf("drill: %w", err)
	}
	objects, err := store.List(ctx, core.KindService, "", 0)
	return len(objects), lineage.Previous, err
}

// restoreStaged restores a prepared snapshot into the new store.
func (d *Daemon) restoreStaged(ctx context.Context) error {
	store, mark := backupStore{Store: d.store}, storemark.Read(d.dir.Path())
	if request, _ := restore.Pending(d.dir); request != nil && request.Manifest.ClusterID == mark.Cluster {
		store.usedGeneration = mark.Generation // the drivers refuse a lower one
	}

	node := &restore.Node{Name: d.cfg.Node, Address: d.memberAddress(), Dir: d.dir, Store: store, Logger: d.log}
	begun, err := node.Begin(ctx)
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

// restore starts a new cluster from a snapshot, on a node that is not a member of one.
func (s *setup) restore(
	ctx context.Context, meta core.Meta, file io.Reader, options restore.Options,
) (core.Receipt, error) {
	m := s.daemon.member
	record := &cluster.Record{Phase: cluster.PhaseFounding, Node: s.daemon.cfg.Node}
	err := m.choose(record, func() error {
		request, err := restore.Keep(ctx, s.daemon.dir, file, meta, options, CheckState)
		if err != nil {
			return err
		}
		if name := s.daemon.cfg.Cluster; name != "" && name != request.Manifest.Cluster {
			return errors.Join(core.Errorf(core.CodeInvalid, "the snapshot is of cluster %q, the configuration names %q",
				request.Manifest.Cluster, name),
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

// startTransfers sends this node's data to the repository of backups, and fetches it from there.
func (d *Daemon) startTransfers(context.Context) error {
	d.background("transfers of backups", d.features.Backup.Backups.Node.Run)
	return nil
}
