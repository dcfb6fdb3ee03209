package raftstore

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/raftstore/forward"
	"github.com/instarhq/instar/raftstore/fsm"
)

// Forwarder sends requests to the stores of other nodes; *forward.Client implements it.
type Forwarder interface {
	Propose(ctx context.Context, to forward.Peer, record []byte) (forward.Answer, error)
	ReadIndex(ctx context.Context, to forward.Peer) (uint64, error)
	Progress(ctx context.Context, of forward.Peer) (forward.Progress, error)
	Compare(ctx context.Context, with forward.Peer, head core.TreeHead) (core.TreeHead, error)
	Close() error
}

var _ Forwarder = (*forward.Client)(nil)

const (
	// leaderPatience is the time for which a request waits for a leader: several elections.
	leaderPatience = 10 * time.Second
	// leaderPause is the pause before the first retry. It doubles up to leaderPauseMax. A new leader ends the pause.
	leaderPause    = 20 * time.Millisecond
	leaderPauseMax = 640 * time.Millisecond
	// leaderWaiters is the maximum number of requests that wait for a leader.
	leaderWaiters = 4096
)

// leaderPeer returns the address of the leader as far as this node knows; false: there is no leader, or it is this
// node.
func (s *Store) leaderPeer() (forward.Peer, bool) {
	address, id := s.raft.LeaderWithID()
	if id == "" || string(id) == s.config.Node {
		return forward.Peer{}, false
	}
	return forward.Peer{Node: string(id), Address: string(address)}, true
}

// atLeader calls here on this node, or there for the leader's node, until one of them was the leader. It retries only
// after errors that mean that nothing was proposed, for at most leaderPatience.
func (s *Store) atLeader(ctx context.Context, here func() error, there func(forward.Peer) error) error {
	wait := leaderWait{store: s, pause: leaderPause}
	defer wait.end()
	for {
		news := s.election.news() // before the check, so that no change is missed
		err := here()
		if core.CodeOf(err) == core.CodeNotLeader && s.config.Forward != nil {
			if leader, ok := s.leaderPeer(); ok {
				err = there(leader)
			}
		}
		if !s.worthWaiting(err) {
			return err
		}
		if err := wait.next(ctx, news, err); err != nil {
			return err
		}
	}
}

// leaderWait is the state of a waiting request. If all requests retried continuously, they would delay the election.
type leaderWait struct {
	store *Store
	pause time.Duration
	until time.Time // zero: it has not waited yet
}

// next waits for a change or a pause. When the time is over, it returns the error for the caller.
func (w *leaderWait) next(ctx context.Context, news <-chan struct{}, last error) error {
	s := w.store
	if w.until.IsZero() {
		w.until = time.Now().Add(leaderPatience)
		if s.election.waiters.Add(1) > leaderWaiters {
			e := core.Errorf(core.CodeUnavailable, "%d requests wait for a leader already: %w", leaderWaiters, last)
			e.RetryAfter = heartbeat
			return e
		}
	}
	left := time.Until(w.until)
	if left <= 0 {
		return last
	}
	timer := time.NewTimer(min(left, w.pause/2+rand.N(w.pause)))
	defer timer.Stop()
	w.pause = min(2*w.pause, leaderPauseMax)
	select {
	case <-timer.C:
	case <-news:
		w.pause = leaderPause // the new leader may need a moment until it is ready
		return w.stagger(ctx)
	case <-ctx.Done():
		return last
	case <-s.stopping.Done():
		return last
	}
	return nil
}

// stagger varies the pauses, so that waiting requests do not all retry at the same time.
func (w *leaderWait) stagger(ctx context.Context) error {
	const each = 20 * time.Microsecond
	crowd := int64(w.store.election.waiters.Load())
	timer := time.NewTimer(time.Duration(rand.Int64N(1 + crowd*int64(each))))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return nil
}

func (w *leaderWait) end() {
	if !w.until.IsZero() {
		w.store.election.waiters.Add(-1)
	}
}

// election notifies waiting requests of a possible new leader.
type election struct {
	waiters atomic.Int32

	mu      sync.Mutex
	changed chan struct{} // closed and replaced at each change; nil: no request waits
}

func (e *election) news() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.changed == nil {
		e.changed = make(chan struct{})
	}
	return e.changed
}

func (e *election) tell() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.changed != nil {
		close(e.changed)
		e.changed = nil
	}
}

// watchElections notifies waiting requests when Raft observes another leader.
func (s *Store) watchElections() {
	seen := make(chan raft.Observation, 16) // more are dropped, because one is sufficient
	observer := raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		_, leader := o.Data.(raft.LeaderObservation)
		return leader
	})
	s.raft.RegisterObserver(observer)
	defer s.raft.DeregisterObserver(observer)
	for {
		_, ready := s.leader.get()
		select {
		case <-seen:
			s.suspect() // voters that have forgotten their term can use its number again
		case <-ready:
		case <-s.stopping.Done():
			return
		}
		s.election.tell()
	}
}

// worthWaiting reports whether another leader may accept the request after this error. Overload is not such an error,
// because the client must retry later.
func (s *Store) worthWaiting(err error) bool {
	if err == nil || s.config.Forward == nil || s.stopping.Err() != nil {
		return false
	}
	e, ok := core.AsError(err)
	return ok && (e.Code == core.CodeNotLeader || e.Code == core.CodeUnavailable && e.RetryAfter == 0)
}

// proposeThere sends a transaction to the leader, and waits until this node has the state of the answer.
func (s *Store) proposeThere(ctx context.Context, leader forward.Peer, txn core.Txn) (core.Receipt, error) {
	txn.Meta.Time = s.config.Now() // the leader sets the time
	if txn.Meta.Origin == "" {
		txn.Meta.Origin = s.config.Node
	}
	record, err := audit.Encode(txn)
	if err != nil {
		return core.Receipt{}, err
	}
	answer, err := s.config.Forward.Propose(ctx, leader, record)
	if err != nil {
		if core.IsConflict(err) {
			// The leader has refused the transaction because of a state that this node may not have yet. If the wait
			// fails, the caller gets the refusal nevertheless.
			_ = s.WaitApplied(ctx, answer.Seen)
		}
		return core.Receipt{}, err
	}
	if err := s.waitFor(ctx, answer.Receipt); err != nil {
		return core.Receipt{}, core.Errorf(core.CodeTimeout,
			"transaction %q is committed as record %d, but not applied on node %q yet: %w",
			txn.Meta.Verb, answer.Receipt.Seq, s.config.Node, err).WithHint("repeat it with the same request id")
	}
	return answer.Receipt, nil
}

// waitFor waits until this node has the record of a receipt. A concurrent restore may replace the log.
func (s *Store) waitFor(ctx context.Context, receipt core.Receipt) error {
	return s.waitUntil(ctx, func() bool { return s.Seq() >= receipt.Seq && s.Origin() == receipt.Origin })
}

// WaitApplied waits until this node has applied record seq. seq comes from ReadIndex or from a receipt of another node.
// CodeTimeout: ctx has ended before.
func (s *Store) WaitApplied(ctx context.Context, seq uint64) error {
	err := s.waitUntil(ctx, func() bool { return s.Seq() >= seq })
	if err != nil {
		return core.Errorf(core.CodeTimeout, "node %q is at record %d and has not got to %d in time: %w",
			s.config.Node, s.Seq(), seq, err)
	}
	return nil
}

func (s *Store) waitUntil(ctx context.Context, there func() bool) error {
	for {
		changed := s.machine.Changed()
		if there() {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-s.stopping.Done():
			return context.Cause(s.stopping)
		}
	}
}

// Handler answers the requests of other nodes. Pass it to a forward.Server.
func (s *Store) Handler() forward.Handler { return handler{s} }

type handler struct{ store *Store }

// Propose implements forward.Handler. A node that does not lead returns an error, and the sender finds the new leader
// or waits for it.
func (h handler) Propose(txn core.Txn, until time.Time, done func(core.Receipt, error)) {
	err := audit.Check(&txn)
	if err == nil {
		_, err = h.store.queue.add(txn, until, func(outcome fsm.Outcome) { done(outcome.Receipt, outcome.Err) })
	}
	if core.CodeOf(err) == core.CodeNotLeader {
		err = h.store.notLeader()
	}
	if err != nil {
		done(core.Receipt{}, err)
	}
}

// ReadIndex implements forward.Handler.
func (h handler) ReadIndex(ctx context.Context) (uint64, error) { return h.store.readIndexHere(ctx) }

// Progress implements forward.Handler.
func (h handler) Progress() forward.Progress { return h.store.Progress() }

// Compare implements forward.Handler.
func (h handler) Compare(ctx context.Context, peer string, head core.TreeHead) (core.TreeHead, error) {
	return h.store.compareFor(ctx, peer, head)
}

// Progress returns the positions of this node.
func (s *Store) Progress() forward.Progress {
	p := forward.Progress{
		Node: s.config.Node, Leader: s.Leader(), Term: s.raft.CurrentTerm(),
		LogLast: s.raft.LastIndex(), Committed: s.raft.CommitIndex(), Applied: s.raft.AppliedIndex(), Seq: s.Seq(),
	}
	if s.raft.State() != raft.Leader {
		p.Contact = -1
		if last := s.raft.LastContact(); !last.IsZero() {
			p.Contact = time.Since(last)
		}
	}
	return p
}
