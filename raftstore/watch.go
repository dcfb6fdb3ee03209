package raftstore

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/core"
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
		case <-s.history.wake:
			s.compare()
			continue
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
