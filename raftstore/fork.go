package raftstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/raftstore/forward"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// Of two histories, that of more voters continues. A node with the other one stops for good, and keeps its records.
// Nothing is merged or deleted (I15), because both histories have acknowledged writes.

// forkFile marks a store that has another history than its cluster. It has a core.Fork.
const forkFile = "forked.json"

// tiePatience is how long a tie waits for a voter that is behind. The node renews no lease meanwhile.
const tiePatience = 30 * time.Second

// listedRecords limits core.Fork.Lost.
const listedRecords = 200

// ForkError is in the error of a store that has another history than its cluster. Only Recover opens it again.
type ForkError struct {
	Node string
	Fork core.Fork
	File string // has Fork in JSON
}

// Error implements error.
func (e *ForkError) Error() string {
	return fmt.Sprintf("the log of node %q differs from that of its cluster after record %d; %s lists what only this "+
		"node has", e.Node, e.Fork.Common, e.File)
}

func (s *Store) forkError(fork core.Fork) error {
	return core.Errorf(core.CodeCorrupt, "%w", &ForkError{Node: s.config.Node, Fork: fork, File: s.dir.file(forkFile)}).
		WithHint(restoreHint)
}

// checkNotForked returns the error with which the store has stopped, if that was a fork.
func (s *Store) checkNotForked() error {
	var fork core.Fork
	if err := durable.ReadJSON(s.dir.file(forkFile), &fork); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return s.forkError(fork) // also if the file is damaged
}

// settle decides about a proven difference from another node in the log of an origin. The voters' roots at the first
// record that the two do not share are their votes. A voter without that record abstains, unless it leads. This store
// stops if another root has more votes than its own. If the numbers are equal, the leader's history continues.
func (s *Store) settle(other forward.Peer, origin string) {
	s.history.settling.Lock()
	defer s.history.settling.Unlock()
	if s.stopping.Err() != nil {
		return
	}

	common, err := s.findCommon(other)
	if err != nil {
		s.config.Logger.Warn("cannot find where the logs differ", "with", other.Node, "error", err)
		return
	}
	var own core.Hash // zero: the log ends there
	if head, err := s.HeadAt(s.stopping, common+1); err == nil {
		own = head.Root
	}

	votes, late := s.collectRoots(common + 1)
	follows := s.Leader() == other.Node
	if s.isVoter() {
		votes[own]++
	}

	// The logs of a follower and its leader can have the same records, and still differ in Raft's other entries.
	mustStop := follows && own == core.Hash{}
	for root, count := range votes {
		if root == own {
			continue
		}

		losesTie := count == votes[own] && follows
		if losesTie && root != (core.Hash{}) { // no voter gets a record that the leader lacks
			losesTie = !s.awaitsVote(late, common+1)
		}
		if count > votes[own] || losesTie {
			mustStop = true
		}
	}
	if mustStop && s.Origin() == origin {
		s.stopForked(common)
	}
}

// tie is an equal number of votes about a record.
type tie struct {
	seq   uint64
	since time.Time
}

// awaitsVote reports whether to leave a tie open, because a voter that lacks the record still answers. That voter may
// soon outvote the leader. If this node had stopped by then, two voters would be gone, and the quorum with them.
func (s *Store) awaitsVote(late []forward.Peer, seq uint64) bool {
	if s.history.tied.seq != seq {
		s.history.tied = tie{seq, time.Now()}
	}
	return time.Since(s.history.tied.since) < tiePatience && slices.ContainsFunc(late, func(voter forward.Peer) bool {
		_, err := s.progressOf(voter)
		return err == nil
	})
}

func (s *Store) isVoter() bool {
	servers, _ := s.servers() // none if Raft has ended
	return slices.ContainsFunc(servers, func(server raft.Server) bool {
		return string(server.ID) == s.config.Node && server.Suffrage == raft.Voter
	})
}

// collectRoots counts the roots of the other voters at a size, and lists those that give none. A leader with a shorter
// log has the zero root.
func (s *Store) collectRoots(size uint64) (votes map[core.Hash]int, late []forward.Peer) {
	votes = map[core.Hash]int{}
	for _, voter := range s.otherVoters() {
		root, err := s.rootOf(voter, size)
		if err == nil || s.leadsWithout(voter, size) {
			votes[root]++
		} else {
			late = append(late, voter)
		}
	}
	return votes, late
}

func (s *Store) leadsWithout(voter forward.Peer, seq uint64) bool {
	if voter.Node != s.Leader() {
		return false
	}
	progress, err := s.progressOf(voter)
	return err == nil && progress.Seq < seq
}

func (s *Store) progressOf(peer forward.Peer) (forward.Progress, error) {
	ctx, cancel := context.WithTimeout(s.stopping, comparePatience)
	defer cancel()
	return s.config.Forward.Progress(ctx, peer)
}

func (s *Store) rootOf(peer forward.Peer, size uint64) (core.Hash, error) {
	ctx, cancel := context.WithTimeout(s.stopping, comparePatience)
	defer cancel()
	head, err := s.config.Forward.Compare(ctx, peer, s.probe(size))
	return head.Root, err
}

// findCommon returns the last record that another node shares with this one. It fails if their origins differ.
func (s *Store) findCommon(other forward.Peer) (uint64, error) {
	progress, err := s.progressOf(other)
	if err != nil {
		return 0, err
	}
	if _, err := s.rootOf(other, 0); err != nil {
		return 0, err
	}

	// Both logs are the same up to low, and not beyond high.
	low, high := uint64(0), min(s.Seq(), progress.Seq)
	for low < high {
		middle := low + (high-low+1)/2
		mine, err := s.HeadAt(s.stopping, middle)
		if err != nil {
			return 0, err
		}
		theirs, err := s.rootOf(other, middle)
		if err != nil {
			return 0, err
		}

		if mine.Root == theirs {
			low = middle
		} else {
			high = middle - 1
		}
	}
	return low, nil
}

// stopForked marks the store, and stops it. Without the mark, the next start would find the fork again.
func (s *Store) stopForked(common uint64) {
	fork := s.DescribeAfter(common)
	if err := durable.WriteJSON(s.dir.file(forkFile), fork); err != nil {
		s.config.Logger.Error("cannot mark the store as forked", "error", err)
	}
	s.fail(s.forkError(fork))
}

// DescribeAfter lists what a log would lose if it ended with the record common.
func (s *Store) DescribeAfter(common uint64) core.Fork {
	fork := core.Fork{Found: s.config.Now().UTC().Round(0), Common: common, Size: s.Seq()}
	var revocations, others []core.LostRecord
	for seq := common + 1; seq <= fork.Size; seq++ {
		record, err := s.machine.Record(seq)
		if err != nil {
			fork.Omitted++
			continue
		}

		switch lost := s.describeLost(&record); {
		case lost.Revocation:
			revocations = append(revocations, lost)
		case lost.Principal != "controller" && !strings.HasPrefix(lost.Principal, "agent:"):
			others = append(others, lost)
		}
	}

	all := slices.Concat(revocations, others)
	fork.Lost = all[:min(len(all), listedRecords)]
	fork.Omitted += len(all) - len(fork.Lost)
	return fork
}

// revokingVerbs take away a right or a credential.
var revokingVerbs = []core.Verb{
	core.VerbTokenRevoke, core.VerbJoinTokenRevoke, core.VerbClusterRemove, core.VerbClusterRotate, core.VerbPolicyRevoke,
	core.VerbSecretRemove, core.VerbSecretRotate,
}

func (s *Store) describeLost(record *core.Record) core.LostRecord {
	meta := &record.Txn.Meta
	lost := core.LostRecord{
		Seq: record.Seq, Time: meta.Time, Principal: meta.Principal, Verb: meta.Verb,
		Revocation: slices.Contains(revokingVerbs, core.Verb(meta.Verb)),
	}
	if len(record.Txn.Ops) == 0 {
		return lost
	}

	op := &record.Txn.Ops[0]
	lost.Object = string(op.Kind) + "/" + op.ID
	if op.Kind == core.KindToken && record.Seq > 1 {
		// An operator revokes a token by its principal, and does not know its id.
		var token core.Token
		before, err := s.machine.Get(op.Kind, op.ID, record.Seq-1)
		if err == nil && json.Unmarshal(before.Value, &token) == nil {
			lost.Object = token.Principal
		}
	}
	return lost
}
