package raftstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/raftstore/forward"
	"github.com/instarhq/instar/raftstore/fsm"
)

// RecordForwarder is a Forwarder with which a store can repair its records; *forward.Client implements it.
type RecordForwarder interface {
	Forwarder
	Records(ctx context.Context, of forward.Peer, first, last uint64) ([][]byte, error)
}

// Records implements forward.RecordHandler.
func (h handler) Records(ctx context.Context, first, last uint64) ([][]byte, error) {
	return h.store.machine.RawRecords(ctx, fsm.Range{First: first, Last: last})
}

// recordsPatience is the timeout of one request for records.
const recordsPatience = 10 * time.Second

// peers returns the other members as sources for one repair.
func (s *Store) peers() []fsm.Source {
	if s.config.Forward == nil {
		return nil
	}
	servers, _ := s.servers() // none if Raft has ended
	return s.sourcesOf(servers)
}

func (s *Store) sourcesOf(servers []raft.Server) (sources []fsm.Source) {
	client, ok := s.config.Forward.(RecordForwarder)
	for _, server := range servers {
		if !ok || string(server.ID) == s.config.Node {
			continue
		}

		// A node that is down is asked once, not for each damaged record.
		var unreachable error
		peer := forward.Peer{Node: string(server.ID), Address: string(server.Address)}
		sources = append(sources, func(ctx context.Context, r fsm.Range) ([][]byte, error) {
			if unreachable != nil {
				return nil, unreachable
			}
			ctx, cancel := context.WithTimeout(ctx, recordsPatience)
			defer cancel()
			records, err := client.Records(ctx, peer, r.First, r.Last)
			if core.Retryable(err) {
				unreachable = err
			}
			return records, err
		})
	}
	return sources
}

func describe(d fsm.Damage) core.StoreDamage {
	return core.StoreDamage{Text: d.String(), Severe: !d.IsUsable(), Holes: d.Holes.String()}
}

// Damage returns what the last check of this node's store has found, and could not repair.
func (s *Store) Damage() core.StoreDamage { return describe(s.machine.Damage()) }

// mend checks the store, and repairs it from the given sources and the other members.
func (s *Store) mend(ctx context.Context, rest func(), sources ...fsm.Source) (fsm.Mended, error) {
	known := s.machine.Damage().String()
	result, err := s.machine.Mend(ctx, rest, append(sources, s.peers()...)...)
	switch found := cmp.Or(result.Found.String(), known); {
	case err != nil:
	case result.Left.Err() != nil:
		s.config.Logger.Error("the store is damaged", "file", s.dir.file(stateFile), "damage", result.Left.String())
	case found != "":
		s.config.Logger.Warn("the store was damaged, and is repaired: check this disk", "file", s.dir.file(stateFile),
			"damage", found)
	}
	return result, err
}

// Repair checks this node's store now. It takes damaged records from the other members, and from a snapshot if that is
// not nil. Any snapshot is safe to give, because only records that have the store's own hashes are taken.
func (s *Store) Repair(ctx context.Context, snapshot io.Reader) (core.StoreRepair, error) {
	s.scrubber.waiting.Add(1)
	defer s.scrubber.waiting.Add(-1)

	var result fsm.Mended
	var err error
	if snapshot == nil {
		result, err = s.mend(ctx, nil)
	} else {
		result, err = s.mendFromSnapshot(ctx, snapshot)
	}
	return core.StoreRepair{Node: s.config.Node, Found: describe(result.Found), Left: describe(result.Left)}, err
}

func (s *Store) mendFromSnapshot(ctx context.Context, snapshot io.Reader) (result fsm.Mended, err error) {
	s.repairMu.Lock()
	defer s.repairMu.Unlock()
	incoming, _, err := receive(ctx, snapshot, s.dir.file(stateFile+".repair"))
	if err != nil {
		return result, err
	}
	defer incoming.Remove() //nolint:errcheck // the next start deletes it

	var failure error
	err = incoming.AsSource(ctx, func(source fsm.Source) { result, failure = s.mend(ctx, nil, source) })
	return result, cmp.Or(failure, err)
}

// AcceptDamage turns the damaged records that the last check has left into holes of the log. Reads of them still fail,
// but the store and its snapshots no longer count as damaged. CodeCorrupt: more than history is damaged.
func (s *Store) AcceptDamage(ctx context.Context) error {
	if err := s.checkPackedFormat(); err != nil {
		return err
	}
	s.scrubber.waiting.Add(1)
	defer s.scrubber.waiting.Add(-1)
	return s.machine.AcceptDamage(ctx)
}

// RepairStopped is Store.Repair for the data directory of a store that is not running.
func RepairStopped(ctx context.Context, dir string, snapshot io.Reader) (core.StoreRepair, error) {
	data, err := os.ReadFile(filepath.Join(dir, nodeFile))
	if err != nil {
		return core.StoreRepair{}, core.Errorf(core.CodeNotFound, "no store in %s: %w", dir, err)
	}
	var info nodeInfo
	if err := json.Unmarshal(data, &info); err != nil {
		return core.StoreRepair{}, core.Errorf(core.CodeCorrupt, "%s in %s is damaged: %w", nodeFile, dir, err)
	}

	s, err := openOffline(RecoverConfig{Dir: dir, Node: info.Node}, false)
	if err != nil {
		return core.StoreRepair{}, err
	}
	result, err := s.Repair(ctx, snapshot)
	return result, errors.Join(err, s.Close())
}

// mendReceived checks a copy of a store that will replace this node's. Damaged history is no error, because it must not
// keep a node from its cluster. The node reports it, and keeps asking for a repair.
func mendReceived(ctx context.Context, incoming *fsm.Incoming, sources ...fsm.Source) (fsm.Damage, error) {
	damage, err := incoming.Mend(ctx, sources...)
	if err != nil || damage.IsUsable() {
		return damage, err
	}
	refusal := core.Errorf(core.CodeCorrupt, "this copy of the store is damaged: %s", damage).
		WithHint("more than its history is damaged, so it cannot be used: take another snapshot file, backup or node")
	return damage, errors.Join(refusal, incoming.Remove())
}
