package daemon

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/raftstore"
)

// Recovered is the result of a recovery from a lost quorum.
type Recovered struct {
	Node      string
	Receipt   core.Receipt
	Previous  core.TreeHead // of the log, which continues with a new generation
	Former    []string      // removed members
	Uncertain uint64        // number of kept entries whose commit may never have been acknowledged
}

// Recover makes a node the only voter of its cluster after the permanent loss of most others. No daemon may use the
// data directory. The other nodes join again with new directories. It also continues a standalone node whose Raft log
// was damaged, and is moved aside. See raftstore.Recover.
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
	config := raftstore.RecoverConfig{Dir: dir.File("store"), Meta: meta, Logger: logger}
	switch {
	case record != nil && record.Phase == cluster.PhaseMember:
		config.Node = record.Node
		config.Also = func(ctx context.Context, r core.Reader) ([]core.Op, error) {
			return cluster.RecoverMembership(ctx, r, record.Node, time.Now())
		}
	case record == nil && raftstore.LacksLog(config.Dir):
		node, err := dir.ReadNode()
		if err != nil {
			return out, err
		}
		config.Node = node.Node
	default:
		return out, core.Errorf(core.CodeConflict, "%s is not a member's of a cluster of several nodes", dataDir).
			WithHint("recover is for clusters that have lost most of their voters; on one node there is nothing to recover")
	}

	config.Address = config.Node
	recovered, err := raftstore.Recover(ctx, config)
	if err != nil {
		return out, err
	}
	return Recovered{
		Node: config.Node, Receipt: recovered.Receipt, Previous: recovered.Previous, Former: recovered.Former,
		Uncertain: recovered.Uncertain,
	}, nil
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
