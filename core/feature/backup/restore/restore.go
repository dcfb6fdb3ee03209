// Package restore replaces the state of a node by a snapshot: at the first start of a machine, for which the snapshot
// was staged (stage.go), and in a running cluster (running.go). The record of a restore begins a recovery.
package restore

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/node/artifacts"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/snapshotfile"
	"github.com/instarhq/instar/core/platform/storemark"
)

// Store is the store that a snapshot is restored into.
type Store interface {
	core.Reader
	IsLeader() bool
	Leader() string
	ClusterName() string
	ClusterID() string
	Generation() uint64
	Origin() string
	Record(ctx context.Context, seq uint64) (core.Record, error)
	// RestoreOver replaces the content by that of a snapshot, and writes the operations that corrections returns in the
	// next record. The snapshot may be of another cluster only if isEmpty says so.
	RestoreOver(
		ctx context.Context, content io.Reader, meta core.Meta, isEmpty func() bool, acceptDamage bool,
		corrections func(snapshot Lister) ([]core.Op, error),
	) (core.Receipt, error)
}

// Lister lists the objects of a kind.
type Lister interface {
	List(ctx context.Context, kind core.Kind, prefix string, at uint64) ([]core.Object, error)
}

// Node is the node whose state is replaced.
type Node struct {
	Name    string
	Address string // at which other members reach it; empty: it is standalone
	Dir     *datadir.Dir
	Store   Store
	Keys    Keys // nil: the operator accepts that the restore loses secrets
	Logger  hclog.Logger

	replacesUnused bool // see Options.IfUnused
	acceptsDamage  bool // see Options.AcceptDamage
}

// Begun is the result of Begin.
type Begun struct {
	Receipt *core.Receipt   // nil: an earlier start has restored it already
	Record  *cluster.Record // nil: the node is standalone
}

// Begin restores the staged snapshot, if there is one, into the new store. After a crash it is repeated, and skips what
// was done.
func (n *Node) Begin(ctx context.Context) (begun Begun, err error) {
	request, err := Pending(n.Dir)
	if err != nil || request == nil {
		return begun, err
	}
	if n.Store.ClusterID() != request.Manifest.ClusterID || n.Store.Generation() <= request.Manifest.Generation {
		receipt, err := n.restoreStaged(ctx, request)
		if err != nil {
			return begun, fmt.Errorf("restore %s: %w", n.Dir.File(stageDir), err)
		}
		begun.Receipt = &receipt
	}
	begun.Record, err = n.saveRecord(ctx)
	if err != nil {
		return begun, err
	}
	return begun, Forget(n.Dir)
}

func (n *Node) restoreStaged(ctx context.Context, request *Staged) (core.Receipt, error) {
	file, err := os.Open(filepath.Join(n.Dir.File(stageDir), stageFile))
	if err != nil {
		return core.Receipt{}, err
	}
	defer func() { _ = file.Close() }() // only read
	meta := core.Meta{
		Principal: request.Principal, Verb: string(core.VerbSnapshotRestore), Reason: request.Reason,
		RequestID: request.RequestID,
	}
	n.acceptsDamage = request.AcceptDamage
	receipt, err := n.replace(ctx, meta, file, request.Rebuild, n.correctStaged(&request.Manifest))
	if err == nil {
		n.Logger.Info("restored from a snapshot; nothing changes before the recovery is approved",
			"origin", receipt.Origin, "record", receipt.Seq,
			"records", request.Manifest.Head.Size, "rebuild", request.Rebuild)
	}
	return receipt, err
}

// saveRecord makes this node a member of the restored cluster, which removes all other members: their stores have
// another history.
func (n *Node) saveRecord(ctx context.Context) (*cluster.Record, error) {
	if n.Address == "" {
		return nil, nil
	}
	phase := cluster.PhaseRecovered
	if _, err := n.Store.Get(ctx, core.KindCluster, core.ClusterObject, 0); core.IsNotFound(err) {
		phase = cluster.PhaseFounding // the snapshot is from a standalone node
	} else if err != nil {
		return nil, err
	}
	record := &cluster.Record{
		Phase: phase, Node: n.Name, Name: n.Store.ClusterName(), ID: n.Store.ClusterID(), Role: core.RoleVoter,
		Peers: map[string]string{n.Name: n.Address},
	}
	err := record.Save(n.Dir.Path())
	return record, err
}

// corrections returns the writes that correct the membership in a snapshot.
type corrections func(ctx context.Context, snapshot Lister) ([]core.Op, error)

// keepMembership returns the corrections for a running cluster.
func (n *Node) keepMembership(ctx context.Context, snapshot Lister) ([]core.Op, error) {
	members, err := cluster.KeepMembership(ctx, n.Store, snapshot)
	if err != nil {
		return nil, err
	}
	tokens, err := cluster.KeepTokens(ctx, n.Store, snapshot)
	return append(members, tokens...), err
}

// correctStaged returns the corrections for a staged snapshot. If this node has had a later state of that cluster, the
// tokens that were revoked in it stay revoked.
func (n *Node) correctStaged(manifest *core.Manifest) corrections {
	mark := storemark.Read(n.Dir.Path())
	position := storemark.Position{Cluster: manifest.ClusterID, Generation: manifest.Generation, Seq: manifest.Head.Size}
	return func(ctx context.Context, snapshot Lister) ([]core.Op, error) {
		ops, err := n.newMembership(ctx, snapshot)
		if err != nil || !mark.IsAheadOf(position) {
			return ops, err
		}
		revocations, err := mark.Revocations(ctx, snapshot)

		// A standalone node has deleted all join tokens already.
		return slices.Concat(ops, slices.DeleteFunc(revocations, func(r core.Op) bool {
			return slices.ContainsFunc(ops, func(op core.Op) bool { return op.Kind == r.Kind && op.ID == r.ID })
		})), err
	}
}

// newMembership returns the corrections for the first start of a machine.
func (n *Node) newMembership(ctx context.Context, snapshot Lister) ([]core.Op, error) {
	if n.Address == "" {
		return cluster.KeepMembership(ctx, n.Store, snapshot) // deletes all members: the node is standalone
	}
	return cluster.NewMembership(ctx, snapshot, n.Name, n.Address, time.Now())
}

// replace restores a checked snapshot file. It stores the artifacts after the last check, and before the state changes.
func (n *Node) replace(
	ctx context.Context, meta core.Meta, file *os.File, rebuild bool, correct corrections,
) (core.Receipt, error) {
	r, err := snapshotfile.Open(file, audit.Trust{})
	if err != nil {
		return core.Receipt{}, err
	}
	defer r.Close()
	content, err := r.State()
	if err != nil {
		return core.Receipt{}, err
	}
	if n.Keys != nil {
		defer n.Keys.Hold()()
	}
	isEmpty := func() bool { return n.Store.Seq() == 0 || n.replacesUnused && n.checkUnused(ctx) == nil }
	return n.Store.RestoreOver(ctx, content, meta, isEmpty, n.acceptsDamage, func(snapshot Lister) ([]core.Op, error) {
		if n.Keys != nil {
			if err := n.checkSecrets(ctx, snapshot); err != nil {
				return nil, err
			}
		}
		ops, err := correct(ctx, snapshot)
		if err != nil {
			return nil, err
		}
		moved, err := n.moveVolumeSnapshots(ctx, snapshot, &r.Manifest)
		if err != nil {
			return nil, err
		}
		paused, err := pauseSources(ctx, snapshot)
		if err != nil {
			return nil, err
		}
		backups, err := pauseBackups(ctx, snapshot)
		if err != nil {
			return nil, err
		}
		addresses, err := n.pauseAddresses(ctx, snapshot)
		if err != nil {
			return nil, err
		}
		copies, err := n.doubtCopies(ctx, snapshot)
		if err != nil {
			return nil, err
		}
		leases, err := n.pauseLeases(ctx, snapshot, r.Manifest.ClusterID)
		if err != nil {
			return nil, err
		}
		isolation, err := n.isolate(ctx, snapshot, r.Manifest.ClusterID)
		if err != nil {
			return nil, err
		}
		ops = slices.Concat(ops, moved, leases, paused, backups, addresses, copies, isolation)
		recovery := core.Recovery{Format: core.Format, Since: time.Now().UTC().Round(0), Rebuild: rebuild}
		recovery.Tokens, err = cluster.CountRestoredTokens(ctx, snapshot, ops)
		if err != nil {
			return nil, err
		}
		value, err := json.Marshal(recovery)
		if err != nil {
			return nil, fmt.Errorf("restore: %w", err)
		}
		if err := artifacts.Keep(n.Dir.Path(), io.NewSectionReader(file, 0, math.MaxInt64)); err != nil {
			return nil, err
		}
		if name := n.Store.ClusterName(); n.Address == "" && name != r.Manifest.Cluster {
			if err := n.Dir.NoteRename(name, r.Manifest.Cluster); err != nil {
				return nil, err
			}
		}
		return append(ops, core.Op{Kind: core.KindRecovery, ID: core.RecoveryObject, Value: value, IfSeq: core.AnySeq}), nil
	})
}

// putAll returns the writes that store objects of a kind.
func putAll[T any](kind core.Kind, objects []T, id func(*T) string) (ops []core.Op, err error) {
	for i := range objects {
		value, err := json.Marshal(objects[i])
		if err != nil {
			return nil, fmt.Errorf("restore: %w", err)
		}
		ops = append(ops, core.Op{Kind: kind, ID: id(&objects[i]), Value: value, IfSeq: core.AnySeq})
	}
	return ops, nil
}
