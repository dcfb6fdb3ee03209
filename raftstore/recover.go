package raftstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/raftstore/fsm"
)

// RecoverConfig configures Recover. Dir, Node and Meta are required.
type RecoverConfig struct {
	Dir  string // data directory of a store that is not running
	Node string // the node of the directory
	// Address is the new address of the node; empty: unchanged.
	Address string
	// UsedGeneration is a generation that the cluster has had, if the store may be older. The new one is higher.
	UsedGeneration uint64
	// Meta has the principal and the reason for the record of the recovery. The default verb is "cluster.recover".
	Meta core.Meta
	// Also returns additional writes for the same record, based on the current state, such as the removal of the lost
	// members. nil: none.
	Also   func(ctx context.Context, r core.Reader) ([]core.Op, error)
	Now    func() time.Time // nil: time.Now
	Logger hclog.Logger     // nil: none
}

// Recovered is the result of Recover.
type Recovered struct {
	Receipt  core.Receipt  // of the first record of the new generation
	Previous core.TreeHead // the log before it
	Former   []string      // removed members
	// Uncertain is the number of kept entries in Raft's log that may not have been committed. These are writes whose
	// clients may not have received a result.
	Uncertain uint64
}

// Recover turns the store in a directory into a cluster with one node. Use it if most voters of the cluster are lost
// for good. It keeps everything in the directory. Records that only the lost voters had are lost, and it is not known
// which. The log continues with a new generation, so that its records cannot be confused with those of a lost voter
// that returns. Such a voter must join again with an empty directory. If Raft's log was moved aside, Recover continues
// from the state file alone.
//
// Run it on the node with the latest position, while no other voter is running. Otherwise two parts of the cluster
// would continue independently.
func Recover(ctx context.Context, config RecoverConfig) (result Recovered, err error) {
	s, err := openOffline(config, true)
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if s.machine.Identity().ID == "" {
		return result, core.Errorf(core.CodeInvalid, "the store in %s never belonged to a cluster", config.Dir)
	}
	result.Uncertain, err = s.applyRest()
	if err != nil {
		return result, err
	}
	server, former, err := s.survivor(config.Address)
	if err != nil {
		return result, err
	}
	result.Former = former
	last, term, err := s.nextTerm()
	if err != nil {
		return result, err
	}
	incoming, err := s.recovered(ctx, config, &result)
	if err != nil {
		return result, err
	}
	voters := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{server}})
	if err := incoming.Place(last+1, term, voters, last+1); err != nil {
		return result, err
	}
	// From here on the recovery is effective: if this step fails, the next start deletes the old log.
	if err := s.machine.Install(incoming); err != nil {
		return result, err
	}
	if err := s.dropLog(); err != nil {
		return result, err
	}
	if err := os.Remove(s.dir.file(forkFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return result, err
	}
	result.Receipt, err = s.lineageReceipt(ctx, s.machine.Identity())
	return result, err
}

// openOffline opens the files of a store without Raft.
func openOffline(config RecoverConfig, isRecovering bool) (*Store, error) {
	c := Config{Dir: config.Dir, Node: config.Node, Now: config.Now, Logger: config.Logger, Join: true}
	c.FSM.OpenDamaged = true
	c.isRecovering = isRecovering
	if err := c.complete(); err != nil {
		return nil, err
	}
	if present := (&dir{path: c.Dir}); !present.has(nodeFile) {
		return nil, core.Errorf(core.CodeNotFound, "no store in %s", c.Dir)
	}
	s := newStore(c)
	if _, err := s.openFiles(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// applyRest applies the rest of the log to the state. An acknowledged entry is in the logs of a majority, so it can be
// among the entries whose commit this node does not know.
func (s *Store) applyRest() (uint64, error) {
	last, err := s.log.LastIndex()
	if err != nil {
		return 0, err
	}
	begin := s.machine.Position().RaftIndex
	for index := begin + 1; index <= last; index++ {
		var log raft.Log
		if err := s.log.GetLog(index, &log); err != nil {
			return 0, fmt.Errorf("entry %d: %w", index, err)
		}
		entry := fsm.Entry{Index: index, Term: log.Term, Data: log.Data}
		switch log.Type {
		case raft.LogCommand:
		case raft.LogConfiguration:
			entry.Type = fsm.Configuration
		default:
			continue
		}
		if _, err := s.machine.Apply([]fsm.Entry{entry}); err != nil {
			return 0, err
		}
	}
	return max(last, begin) - begin, s.machine.Flush() // the members are read from the file
}

// survivor returns this node from the members.
func (s *Store) survivor(address string) (server raft.Server, former []string, err error) {
	configuration, position, err := s.machine.Configuration()
	if err != nil {
		return server, nil, err
	}
	meta, err := snapshotMeta(position, configuration, 0)
	if err != nil {
		return server, nil, err
	}
	server = raft.Server{ID: raft.ServerID(s.config.Node), Address: raft.ServerAddress(address)}
	if meta != nil {
		for _, member := range meta.Configuration.Servers {
			switch {
			case member.ID != server.ID:
				former = append(former, string(member.ID))
			case address == "":
				server.Address = member.Address
			}
		}
	}
	if server.Address == "" {
		return server, nil, core.Errorf(core.CodeInvalid, "node %q was no member of the cluster, so its address is not known",
			s.config.Node).
			WithHint("recover on a node that was a voter, or name its address")
	}
	return server, former, nil
}

// nextTerm starts a term that is higher than all terms in the log.
func (s *Store) nextTerm() (last, term uint64, err error) {
	term, err = s.log.GetUint64([]byte(currentTerm))
	if err != nil {
		return 0, 0, err
	}
	last, err = s.log.LastIndex()
	if err != nil {
		return 0, 0, err
	}
	term = max(term, s.machine.Position().RaftTerm) + 1
	return max(last, s.machine.Position().RaftIndex), term, s.log.WAL.SetUint64([]byte(currentTerm), term)
}

// recovered creates the state file of the new generation.
func (s *Store) recovered(ctx context.Context, config RecoverConfig, result *Recovered) (*fsm.Incoming, error) {
	var also []core.Op
	if config.Also != nil {
		var err error
		also, err = config.Also(ctx, s)
		if err != nil {
			return nil, err
		}
	}
	incoming, err := s.machine.NewIncoming("recover")
	if err != nil {
		return nil, err
	}
	if err := s.machine.WriteTo(incoming, nil); err != nil {
		return nil, errors.Join(err, incoming.Abort())
	}
	if _, err := mendReceived(ctx, incoming); err != nil {
		return nil, err
	}
	identity := s.machine.Identity()
	identity.Generation = max(identity.Generation, config.UsedGeneration) + 1
	identity.Branch = newBranch()
	err = incoming.Rename(identity, func(old core.TreeHead, lastTime int64) ([]byte, error) {
		result.Previous = old
		return s.recoverRecord(identity, old, lastTime, config.Meta, also)
	})
	return incoming, err
}

func (s *Store) recoverRecord(
	identity fsm.Identity, old core.TreeHead, lastTime int64, meta core.Meta, also []core.Op,
) ([]byte, error) {
	value, err := json.Marshal(core.Lineage{
		Format: core.Format, Origin: identity.Origin(), Previous: old, Recovered: s.config.Node,
	})
	if err != nil {
		return nil, err
	}
	meta.Time = notBefore(s.config.Now(), lastTime)
	if meta.Origin == "" {
		meta.Origin = s.config.Node
	}
	if meta.Verb == "" {
		meta = meta.WithVerb(core.VerbClusterRecover)
	}
	txn := core.Txn{
		Meta: meta, Ops: append([]core.Op{{Kind: core.KindLineage, ID: identity.Origin(), Value: value}}, also...),
	}
	if err := audit.Check(&txn); err != nil {
		return nil, err
	}
	return audit.Encode(txn)
}

func (s *Store) dropLog() error {
	first, err := s.log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.log.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	return s.log.DeleteRange(first, last)
}
