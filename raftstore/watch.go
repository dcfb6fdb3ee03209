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

// Checks that a store with several nodes repeats every few seconds.

const (
	watchEvery = 5 * time.Second
	// installsWithoutProgress is the number of consecutive transfers of the complete state to a follower that still
	// cannot continue.
	installsWithoutProgress = 4
)

func (s *Store) watch() {
	ticker := time.NewTicker(s.config.watchEvery)
	defer ticker.Stop()
	for {
		select {
		case <-s.stopping.Done():
			return
		case <-ticker.C:
		}
		s.compare()
		s.watchInstalls()
		s.watchMembers()
	}
}

// installs detects a follower that gets snapshots again and again. The end of its log contradicts the cluster's, and
// Raft does not delete it (hashicorp/raft#697). A restart does.
type installs struct {
	epoch uint64 // of the machine at the last check
	vain  int
}

// look reports whether the store must stop.
func (i *installs) look(epoch uint64, position fsm.Position) bool {
	switch {
	case position.RaftIndex > position.Installed:
		i.vain = 0
	case epoch != i.epoch:
		i.vain++
	}
	i.epoch = epoch
	return i.vain >= installsWithoutProgress
}

func (s *Store) watchInstalls() {
	_, epoch, err := s.machine.Records(s.Seq(), 1, 1)
	if err == nil && s.installs.look(epoch, s.machine.Position()) {
		s.fail(core.Errorf(core.CodeUnavailable,
			"node %q has received the cluster's state %d times in a row and could not continue from there",
			s.config.Node, s.installs.vain).
			WithHint("restart instard: it drops a log that contradicts the cluster's"))
	}
}

// laggards has the members that answer and make no progress, according to the leader (hashicorp/raft#612).
type laggards struct {
	mu    sync.Mutex
	moved map[string]movement
}

type movement struct {
	last  uint64 // its latest entry
	since time.Time
}

// stuckAfter is the time after which a member without progress is reported.
const stuckAfter = 15 * time.Second

// look takes the report of a member, and returns the time since when it has been behind without progress.
func (l *laggards) look(m *Member, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.moved == nil {
		l.moved = make(map[string]movement)
	}
	before, known := l.moved[m.Name]
	if m.Progress == nil || m.Lag == 0 || !known || before.last != m.Progress.LogLast {
		last := uint64(0)
		if m.Progress != nil {
			last = m.Progress.LogLast
		}
		l.moved[m.Name] = movement{last, now}
		return 0
	}
	return now.Sub(before.since)
}

func (s *Store) watchMembers() {
	if !s.IsLeader() {
		return
	}
	ctx, cancel := context.WithTimeout(s.stopping, progressPatience)
	defer cancel()
	members, err := s.Members(ctx)
	if err != nil {
		return
	}
	for i := range members {
		if m := &members[i]; m.Stuck >= stuckAfter {
			s.config.Logger.Warn("a member answers, is behind and gets nothing: restart its instard", "node", m.Name,
				"lag", m.Lag, "for", m.Stuck)
		}
	}
}

// Nodes compare their logs. The same records in the same order have the same root. So a node with another root has lost
// or changed records, and must neither answer nor lead.

const comparePatience = 3 * time.Second

// compare compares this node with the leader.
func (s *Store) compare() {
	if leader, ok := s.leaderPeer(); ok {
		s.compareWith(leader)
	}
}

func (s *Store) compareWith(leader forward.Peer) {
	ctx, cancel := context.WithTimeout(s.stopping, comparePatience)
	defer cancel()
	mine, err := s.Head(ctx)
	if err != nil || mine.Size == 0 {
		return
	}
	theirs, err := s.config.Forward.Compare(ctx, leader, mine)
	if err != nil {
		s.config.Logger.Debug("the log was not compared", "with", leader.Node, "error", err)
		return
	}
	if differ(mine, theirs) {
		s.settle(mine)
	}
}

// differ reports whether two heads contradict each other.
func differ(a, b core.TreeHead) bool {
	return a.Origin == b.Origin && a.Size == b.Size && a.Root != b.Root
}

// compareFor answers a peer. If the heads differ, this node also starts settle, because it may be the wrong one.
func (s *Store) compareFor(ctx context.Context, peer string, theirs core.TreeHead) (core.TreeHead, error) {
	if s.Seq() < theirs.Size || s.Origin() != theirs.Origin {
		return core.TreeHead{}, core.Errorf(core.CodeUnavailable, "node %q is at record %d of %s",
			s.config.Node, s.Seq(), s.Origin())
	}
	mine, err := s.HeadAt(ctx, theirs.Size)
	if err != nil {
		return mine, err
	}
	if differ(mine, theirs) {
		s.config.Logger.Error("another node's log differs from this one's", "peer", peer, "size", theirs.Size,
			"root", mine.Root, "theirs", theirs.Root)
		if s.IsLeader() {
			s.settling.Do(func() { s.settle(mine) })
		}
	}
	return mine, nil
}

// settle finds the wrong node after a difference. It requests the root at this size from every voter. The store stops
// if more voters have one other root than have its own. If the numbers are equal, the leader's root is right.
func (s *Store) settle(mine core.TreeHead) {
	ctx, cancel := context.WithTimeout(s.stopping, comparePatience)
	defer cancel()
	servers, err := s.servers()
	if err != nil {
		return
	}
	votes := make(map[core.Hash]int)
	for _, server := range servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		if string(server.ID) == s.config.Node {
			votes[mine.Root]++
			continue
		}
		theirs, err := s.config.Forward.Compare(ctx,
			forward.Peer{Node: string(server.ID), Address: string(server.Address)}, mine)
		if err == nil && theirs.Origin == mine.Origin && theirs.Size == mine.Size {
			votes[theirs.Root]++
		}
	}
	for root, count := range votes {
		if root == mine.Root || count < votes[mine.Root] || count == votes[mine.Root] && s.IsLeader() {
			continue
		}
		s.fail(core.Errorf(core.CodeCorrupt,
			"the log of node %q has the root %s at record %d, %d other voters have %s: this node's state is not the cluster's",
			s.config.Node, mine.Root, mine.Size, count, root).WithHint(restoreHint))
		return
	}
}

// single runs one function at a time in the background, and ignores further calls during that time.
type single struct{ busy atomic.Bool }

// Do runs fn unless the previous one is still running.
func (s *single) Do(fn func()) {
	if !s.busy.CompareAndSwap(false, true) {
		return
	}
	go func() {
		defer s.busy.Store(false)
		fn()
	}()
}
