package raftstore

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Raft's heartbeats need no disk, and they are small. So a leader whose disk hangs, or whose large packets are dropped,
// keeps its followers although it commits nothing. No node could renew a fence then, and the guards of healthy nodes
// would kill their instances.
//
// Such a leader gives way: it ends its term, and sends no requests of Raft for a while. It cannot transfer the
// leadership, because that needs Raft's main loop, which may hang. To Raft the silence is packet loss, so I6 holds.

const (
	// standstill is how long a leader may have work without progress. Together with an election it must be much shorter
	// than core.FenceAfter.
	standstill = 5 * time.Second
	// standstillChecks is the number of checks in that time. They are counted, so a pause of the process adds only one.
	standstillChecks = 5
	// muteFactor times the standstill is how long a leader sends nothing after it has given way.
	muteFactor = 2
)

// lead has the terms of one election. There are several if this node gives way, and the others elect no leader.
func (s *Store) lead(elected context.Context) {
	for elected.Err() == nil {
		term, end := context.WithCancel(elected)
		taken := make(chan struct{})
		go func() {
			defer close(taken)
			s.takeOver(term)
		}()

		if s.awaitStandstill(term) {
			s.mute.begin(muteFactor * s.config.standstill)
			end()
			s.resign()
			s.config.Logger.Warn("this leader commits nothing and gives way to another voter; check its disk and its network",
				"for", s.config.standstill)
		}
		end()
		<-taken
		s.resign() // takeOver may have finished just before the end of the term

		select {
		case <-elected.Done():
		case <-time.After(s.mute.left()):
		}
	}
}

// resign refuses writes until the next term.
func (s *Store) resign() {
	s.queue.pause(s.notLeader())
	s.leader.clear()
}

// awaitStandstill returns true when this leader must give way, and false at the end of the term.
func (s *Store) awaitStandstill(term context.Context) bool {
	if s.config.Forward == nil {
		<-term.Done()
		return false
	}

	ticker := time.NewTicker(s.config.standstill / standstillChecks)
	defer ticker.Stop()
	var before uint64
	for stuck := 0; ; {
		select {
		case <-term.Done():
			return false
		case <-ticker.C:
		}

		applied := s.machine.Position().RaftIndex + s.raft.CommitIndex() // grows if either does
		stuck++
		if applied != before || !s.awaitsCommit() {
			stuck = 0
		}
		before = applied
		if stuck >= standstillChecks && s.canOthersLead(term) {
			return true
		}
	}
}

// awaitsCommit reports whether this leader waits for Raft. A restore does not count, because it pauses all commits
// until the members have the file.
func (s *Store) awaitsCommit() bool {
	if s.isInstalling.Load() {
		return false
	}

	s.barriers.mu.Lock()
	defer s.barriers.mu.Unlock()
	return s.barriers.running || s.proposing.Load() > 0 || !s.IsLeader()
}

// canOthersLead reports whether the other voters that answer are a majority. One of them must have all that this node
// has applied. Otherwise they are still receiving a restored state, and the wait is no fault of this node.
func (s *Store) canOthersLead(ctx context.Context) bool {
	applied := s.raft.AppliedIndex()
	members, err := s.Members(ctx)
	if err != nil {
		return false
	}

	voters, answering := 0, 0
	isOneCurrent := false
	for _, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		if m.Name != s.config.Node && m.Progress != nil {
			answering++
			isOneCurrent = isOneCurrent || m.Progress.LogLast >= applied
		}
	}
	return isOneCurrent && 2*answering > voters
}

var errMuted = errors.New("this node has given way to another leader, and sends nothing for a moment")

// mute is the time in which a node sends no requests of Raft. The zero value is a time in the past.
type mute struct{ until atomic.Pointer[time.Time] }

func (m *mute) begin(length time.Duration) { m.until.Store(new(time.Now().Add(length))) }

func (m *mute) left() time.Duration {
	until := m.until.Load()
	if until == nil {
		return 0
	}
	return time.Until(*until)
}

func (m *mute) check() error {
	if m.left() > 0 {
		return errMuted
	}
	return nil
}

// wrap returns a transport whose requests fail during the mute. It still receives requests, so the node can vote.
func (m *mute) wrap(t raft.Transport) raft.Transport {
	inner := mutedTransport{t, m}
	if preVote, ok := t.(raft.WithPreVote); ok {
		return mutedPreVoteTransport{inner, preVote}
	}
	return inner
}

type mutedTransport struct {
	raft.Transport
	mute *mute
}

// AppendEntries implements raft.Transport.
func (t mutedTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if err := t.mute.check(); err != nil {
		return err
	}
	return t.Transport.AppendEntries(id, target, args, resp)
}

// AppendEntriesPipeline implements raft.Transport.
func (t mutedTransport) AppendEntriesPipeline(
	id raft.ServerID, target raft.ServerAddress,
) (raft.AppendPipeline, error) {
	p, err := t.Transport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	return mutedPipeline{p, t.mute}, nil
}

// RequestVote implements raft.Transport. The node that has given way has the longest log, so it would win again.
func (t mutedTransport) RequestVote(
	id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	if err := t.mute.check(); err != nil {
		return err
	}
	return t.Transport.RequestVote(id, target, args, resp)
}

// InstallSnapshot implements raft.Transport.
func (t mutedTransport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	if err := t.mute.check(); err != nil {
		return err
	}
	return t.Transport.InstallSnapshot(id, target, args, resp, data)
}

type mutedPreVoteTransport struct {
	mutedTransport
	preVote raft.WithPreVote
}

// RequestPreVote implements raft.WithPreVote.
func (t mutedPreVoteTransport) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	if err := t.mute.check(); err != nil {
		return err
	}
	return t.preVote.RequestPreVote(id, target, args, resp)
}

// mutedPipeline also holds back the reminders of restingPipeline, which would prevent an election as heartbeats do.
type mutedPipeline struct {
	raft.AppendPipeline
	mute *mute
}

// AppendEntries implements raft.AppendPipeline.
func (p mutedPipeline) AppendEntries(
	args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) (raft.AppendFuture, error) {
	if err := p.mute.check(); err != nil {
		return nil, err
	}
	return p.AppendPipeline.AppendEntries(args, resp)
}
