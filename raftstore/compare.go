package raftstore

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/raftstore/forward"
	"github.com/instarhq/instar/raftstore/fsm"
)

// Nodes compare their logs. The same records in the same order have the same root. Raft guarantees that only while no
// voter forgets what it has acknowledged, and one with an old disk does. A node with another history must neither
// answer nor lead. This file finds such a difference, and fork.go decides which node stops.

const comparePatience = 3 * time.Second

// comparisons is the state of these checks.
type comparisons struct {
	wake     chan struct{} // makes the watcher compare now
	agreed   atomic.Uint64 // the Raft term in which the leader had this node's history; 0: none
	cut      atomic.Uint64 // the Raft term whose leader has tried to replace applied entries; 0: none
	settling sync.Mutex
	tied     tie // the last one; guarded by settling
}

// suspect makes this node compare its log again, and before the next linearizable read.
func (s *Store) suspect() {
	s.history.agreed.Store(0)
	select {
	case s.history.wake <- struct{}{}:
	default:
	}
}

// compare compares this node with the leader, or a leader that does not become ready with its voters.
func (s *Store) compare() {
	ctx, cancel := context.WithTimeout(s.stopping, comparePatience)
	defer cancel()
	mine, err := s.Head(ctx)
	if err != nil || mine.Size == 0 {
		return
	}

	leader, isFollower := s.leaderPeer()
	switch {
	case isFollower && s.history.cut.Swap(0) == s.raft.CurrentTerm():
		s.settle(leader, mine.Origin)
	case isFollower:
		if err := s.compareWithLeader(ctx, leader, mine); err != nil {
			s.config.Logger.Debug("the log was not compared", "with", leader.Node, "error", err)
		}
	case s.raft.State() == raft.Leader && !s.IsLeader():
		for _, voter := range s.otherVoters() {
			if s.lacksRecordsOf(ctx, voter) {
				s.settle(voter, mine.Origin)
			}
		}
	}
}

func (s *Store) compareWithLeader(ctx context.Context, leader forward.Peer, mine core.TreeHead) error {
	progress, err := s.config.Forward.Progress(ctx, leader)
	if err != nil {
		return err
	}
	if progress.Seq >= mine.Size {
		return s.checkRoot(ctx, leader, mine)
	}

	// A follower can apply a record a moment before its leader. Only a barrier tells that from a fork. It is not the
	// first step, because an idle cluster writes nothing.
	_, err = s.readIndexAt(ctx, leader)
	return err
}

// readIndexAt is ReadIndex on a follower. It succeeds only if the leader of this term has this node's history, so a
// forked node renews no lease and starts no instance (I11).
func (s *Store) readIndexAt(ctx context.Context, leader forward.Peer) (uint64, error) {
	term := s.raft.CurrentTerm()
	origin := s.Origin() // before the length, which a restore changes with it
	had := s.Seq()
	seq, err := s.config.Forward.ReadIndex(ctx, leader)
	if err != nil || had == 0 {
		return seq, err
	}
	if had <= seq && s.history.agreed.Load() == term {
		return seq, nil
	}

	// A barrier has no origin, and a restore shortens the log. The comparison fails if the origins differ.
	mine, err := s.HeadAt(ctx, min(had, seq))
	if err == nil && mine.Origin != origin {
		err = core.ErrReplaced
	}
	if err == nil {
		err = s.checkRoot(ctx, leader, mine)
	}
	if err == nil && had > seq {
		s.history.agreed.Store(0)
		s.settle(leader, mine.Origin)
		err = core.Errorf(core.CodeCorrupt, "it has %d records, and the leader only %d", had, seq)
	}
	if err != nil {
		return 0, core.Errorf(core.CodeUnavailable, "node %q cannot confirm that it has the log of the leader %q: %w",
			s.config.Node, leader.Node, err)
	}

	s.history.agreed.Store(term)
	return seq, nil
}

// checkRoot returns nil if the leader has a head of this node.
func (s *Store) checkRoot(ctx context.Context, leader forward.Peer, mine core.TreeHead) error {
	theirs, err := s.config.Forward.Compare(ctx, leader, mine)
	if err != nil || !differ(mine, theirs) {
		return err
	}

	s.history.agreed.Store(0)
	s.settle(leader, mine.Origin)
	return core.Errorf(core.CodeCorrupt, "the logs differ at record %d", mine.Size)
}

// differ reports whether two heads contradict each other.
func differ(a, b core.TreeHead) bool {
	return a.Origin == b.Origin && a.Size == b.Size && a.Root != b.Root
}

// compareWithVoters stops a new leader with another history before it acts. Its barrier does not prove that it has the
// right one: if both histories have reached the same term, Raft takes the shorter log for a part of the longer one.
// It returns when a quorum agrees. No answer proves nothing, so it also returns after some time.
func (s *Store) compareWithVoters(term context.Context) {
	voters := s.otherVoters()
	if s.config.Forward == nil || len(voters) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(term, comparePatience)
	defer cancel()

	type answer struct {
		voter        forward.Peer
		mine, theirs core.TreeHead
		err          error
	}
	answers := make(chan answer, len(voters))
	for _, voter := range voters {
		go func() {
			mine, theirs, err := s.headsWith(ctx, voter)
			answers <- answer{voter, mine, theirs, err}
		}()
	}

	lacking := (len(voters) + 1) / 2 // for a quorum with this node
	for range voters {
		switch a := <-answers; {
		case a.err != nil:
			s.config.Logger.Debug("the log was not compared", "with", a.voter.Node, "error", a.err)
		case differ(a.mine, a.theirs):
			s.settle(a.voter, a.mine.Origin)
		default:
			lacking--
		}
		if lacking == 0 {
			return
		}
	}
}

// headsWith returns the heads of this node and of a peer, at the length of the shorter log.
func (s *Store) headsWith(ctx context.Context, peer forward.Peer) (mine, theirs core.TreeHead, err error) {
	progress, err := s.config.Forward.Progress(ctx, peer)
	if err != nil {
		return mine, theirs, err
	}
	size := min(s.Seq(), progress.Seq)
	if size == 0 {
		return mine, theirs, nil // an empty log contradicts none
	}

	mine, err = s.HeadAt(ctx, size)
	if err != nil {
		return mine, theirs, err
	}

	// It sends its real head: a voter of 1.0.0 would log a probe as a difference.
	theirs, err = s.config.Forward.Compare(ctx, peer, mine)
	return mine, theirs, err
}

// lacksRecordsOf reports whether a voter has applied a record that this leader will never have. Such voters refuse its
// entries, so it never becomes ready.
func (s *Store) lacksRecordsOf(ctx context.Context, voter forward.Peer) bool {
	term, position := s.raft.CurrentTerm(), s.machine.Position()
	for index := position.RaftIndex + 1; index <= s.raft.LastIndex(); index++ {
		var entry raft.Log
		if err := s.log.GetLog(index, &entry); err != nil || entry.Type == raft.LogCommand {
			return false
		}
	}
	if _, err := s.config.Forward.Compare(ctx, voter, s.probe(position.Seq+1)); err != nil {
		return false
	}

	// The record may be from a later leader.
	progress, err := s.config.Forward.Progress(ctx, voter)
	return err == nil && progress.Term == term
}

// probe returns a head without a root, which only asks for the root of another node.
func (s *Store) probe(size uint64) core.TreeHead {
	return core.TreeHead{Origin: s.Origin(), Size: size}
}

// compareFor answers a peer. If the heads differ, a leader also starts settle, because it may be the wrong one.
func (s *Store) compareFor(ctx context.Context, peer string, theirs core.TreeHead) (core.TreeHead, error) {
	if s.Seq() < theirs.Size || s.Origin() != theirs.Origin {
		return core.TreeHead{}, core.Errorf(core.CodeUnavailable, "node %q is at record %d of %s",
			s.config.Node, s.Seq(), s.Origin())
	}
	mine, err := s.HeadAt(ctx, theirs.Size)
	if err != nil || theirs.Root == (core.Hash{}) || !differ(mine, theirs) {
		return mine, err
	}

	s.config.Logger.Error("another node's log differs from this one's", "peer", peer, "size", theirs.Size,
		"root", mine.Root, "theirs", theirs.Root)
	for _, voter := range s.otherVoters() {
		if voter.Node == peer && s.raft.State() == raft.Leader {
			s.settling.Do(func() { s.settle(voter, mine.Origin) })
		}
	}
	return mine, nil
}

func (s *Store) otherVoters() (voters []forward.Peer) {
	servers, _ := s.servers() // none if Raft has ended
	for _, server := range servers {
		if server.Suffrage == raft.Voter && string(server.ID) != s.config.Node {
			voters = append(voters, forward.Peer{Node: string(server.ID), Address: string(server.Address)})
		}
	}
	return voters
}

// checkCut refuses to delete the end of Raft's log from an entry that this node has applied. The state would keep what
// the entry did, and skip the leader's entry of that number.
func (s *Store) checkCut(first uint64) error {
	position := s.machine.Position()
	if first > position.RaftIndex || first <= position.Installed {
		return nil
	}

	term, err := s.log.GetUint64([]byte(currentTerm))
	if err != nil {
		return err
	}
	s.history.cut.Store(term)
	s.suspect()
	return core.Errorf(core.CodeCorrupt, "the leader contradicts entry %d, which this node has applied", first)
}

// checkReceived refuses a state from the leader that would overwrite the last copy of some records (I15). A restore has
// another origin, and is meant to replace them.
func (s *Store) checkReceived(incoming *fsm.Incoming) error {
	_, theirs, err := incoming.Head()
	if err != nil {
		return err
	}
	// A node that cannot read its own log needs that state.
	mine, err := s.Head(s.stopping)
	if isComparable := err == nil && mine.Origin == theirs.Origin; !isComparable {
		return nil
	}

	if theirs.Size >= mine.Size {
		root, err := incoming.RootAt(mine.Size)
		if isContradicted := err == nil && root != mine.Root; !isContradicted {
			return nil
		}
	}
	s.suspect()
	return core.Errorf(core.CodeCorrupt, "the state of the leader lacks records of node %q", s.config.Node)
}
