package daemon

import (
	"context"
	"encoding/json"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/storemark"
	"github.com/instarhq/instar/raftstore"
)

// Recovered is the result of a recovery from a lost quorum.
type Recovered struct {
	Node      string
	Receipt   core.Receipt
	Previous  core.TreeHead // of the log, which continues with a new generation
	Former    []string      // removed members
	Uncertain uint64        // number of kept entries whose commit may never have been acknowledged
	Older     *OlderStore   // nil: the store had all that its node is known to have had
}

// OlderStore says what the store of a single node lacks.
type OlderStore struct {
	Lost       []core.LostRecord // changes of people, revocations first
	IsComplete bool              // false: earlier changes are lost, too
	Revoked    int               // number of tokens that the recovery has revoked again
}

// Recover makes a node the only voter of its cluster after the permanent loss of most others. No daemon may use the
// data directory. The other nodes join again with new directories. It also continues a standalone node whose Raft log
// was damaged, and is moved aside, and a single node whose store is older than its mark. See raftstore.Recover.
func Recover(ctx context.Context, dataDir string, meta core.Meta, logger hclog.Logger) (out Recovered, err error) {
	dir, err := datadir.Open(dataDir, false)
	if err != nil {
		return out, err
	}
	defer func() { _ = dir.Close() }() // only the lock
	record, err := cluster.LoadRecord(dataDir)
	if err != nil {
		return out, err
	}

	mark := storemark.Read(dataDir)
	config := raftstore.RecoverConfig{Dir: dir.File("store"), UsedGeneration: mark.Generation, Meta: meta, Logger: logger}
	isMember := record != nil && record.Phase == cluster.PhaseMember
	lacksLog := raftstore.LacksLog(config.Dir)
	mayNeedIt := lacksLog || mark.Cluster != ""
	switch {
	case isMember:
		config.Node = record.Node
	case record == nil && mayNeedIt:
		node, err := dir.ReadNode()
		if err != nil {
			return out, err
		}
		config.Node = node.Node
	default:
		return out, errNothingToRecover(dataDir)
	}

	var older *OlderStore
	config.Also = func(ctx context.Context, r core.Reader) (ops []core.Op, err error) {
		older, ops, err = correctOlderStore(ctx, &mark, r)
		switch {
		case err != nil:
			return nil, err
		case isMember:
			members, err := cluster.RecoverMembership(ctx, r, record.Node, time.Now())
			return append(ops, members...), err
		case older == nil && !lacksLog:
			return nil, errNothingToRecover(dataDir)
		}
		return ops, nil
	}

	config.Address = config.Node
	recovered, err := raftstore.Recover(ctx, config)
	if err != nil {
		return out, err
	}
	return Recovered{
		Node: config.Node, Receipt: recovered.Receipt, Previous: recovered.Previous, Former: recovered.Former,
		Uncertain: recovered.Uncertain, Older: older,
	}, nil
}

func errNothingToRecover(dataDir string) error {
	return core.Errorf(core.CodeConflict, "%s is not a member's of a cluster of several nodes", dataDir).
		WithHint("recover is for clusters that have lost most of their voters; on this node there is nothing to recover")
}

// correctOlderStore returns the writes with which a store continues that is older than its mark; none if it is not.
// They revoke tokens again, and begin a recovery, because the store may not know the running instances.
func correctOlderStore(ctx context.Context, mark *storemark.Mark, r core.Reader) (*OlderStore, []core.Op, error) {
	position := positionOf(r.(positioned)) // raftstore.Recover passes its store
	if !mark.IsAheadOf(position) {
		return nil, nil, nil
	}
	ops, err := mark.Revocations(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	older := &OlderStore{Revoked: len(ops)}
	older.Lost, older.IsComplete = mark.Lost(position)

	value, err := json.Marshal(core.Recovery{Format: core.Format, Since: time.Now().UTC().Round(0)})
	recovery := core.Op{Kind: core.KindRecovery, ID: core.RecoveryObject, Value: value, IfSeq: core.AnySeq}
	return older, append(ops, recovery), err
}

// RenewCertificate gives a stopped voter a certificate if its own is not valid now. See cluster.SignInterim.
func RenewCertificate(dataDir string) (node string, expires time.Time, err error) {
	dir, err := datadir.Open(dataDir, false)
	if err != nil {
		return "", expires, err
	}
	defer func() { _ = dir.Close() }() // only the lock
	record, err := cluster.LoadRecord(dataDir)
	if err != nil {
		return "", expires, err
	}
	if record == nil || record.Phase != cluster.PhaseMember {
		return "", expires, core.Errorf(core.CodeConflict, "%s is not the data directory of a member of a cluster", dataDir)
	}
	expires, err = cluster.SignInterim(dataDir, record, time.Now())
	return record.Node, expires, err
}
