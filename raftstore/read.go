package raftstore

import (
	"context"
	"errors"
	"iter"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/raftstore/forward"
)

// Seq implements core.Reader.
func (s *Store) Seq() uint64 { return s.machine.Position().Seq }

// Get implements core.Reader.
func (s *Store) Get(ctx context.Context, kind core.Kind, id string, at uint64) (core.Object, error) {
	if err := ctx.Err(); err != nil {
		return core.Object{}, err
	}
	return s.machine.Get(kind, id, at)
}

// List implements core.Reader.
func (s *Store) List(ctx context.Context, kind core.Kind, prefix string, at uint64) ([]core.Object, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return s.machine.List(kind, prefix, at)
}

// Each reads the objects of a kind one after the other, at position at (0: now).
func (s *Store) Each(ctx context.Context, kind core.Kind, at uint64, visit func(core.Object) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return s.machine.Each(kind, at, visit)
}

// Load visits the current objects of some kinds, all as of one record. It returns that record, and the feed of the
// later ones. Unlike reads as of a record, it takes no longer in an old store.
func (s *Store) Load(
	ctx context.Context, kinds []core.Kind, visit func(core.Object) error,
) (uint64, iter.Seq2[core.Record, error], error) {
	head, err := s.machine.EachCurrent(kinds, func(o core.Object) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		return visit(o)
	})
	return head.Size, s.changes(ctx, head.Origin, head.Size), err
}

// Limits for the batches of a feed.
const (
	feedRecords = 256
	feedBytes   = 1 << 20
)

// Changes implements core.Feed. It ends with core.ErrReplaced after a restore, which gives the log another origin. It
// continues after a snapshot that this node gets because it is behind, because the log is the same.
func (s *Store) Changes(ctx context.Context, after uint64) iter.Seq2[core.Record, error] {
	return s.changes(ctx, s.Origin(), after)
}

func (s *Store) changes(ctx context.Context, origin string, after uint64) iter.Seq2[core.Record, error] {
	return func(yield func(core.Record, error) bool) {
		for {
			changed := s.machine.Changed() // before the read, so that no batch is missed
			records, _, err := s.machine.Records(after, feedRecords, feedBytes)
			// After the read, so that the data is also from this log. A new node has no log yet.
			now := s.Origin()
			if origin == "" {
				origin = now
			}
			if now != origin {
				err = core.Errorf(core.CodeUnavailable, "%w: it was %s and is %s: read from the beginning",
					core.ErrReplaced, origin, now)
			}
			if err != nil {
				yield(core.Record{}, err)
				return
			}
			for _, record := range records {
				if err := ctx.Err(); err != nil {
					yield(core.Record{}, err)
					return
				}
				if !yield(record, nil) {
					return
				}
				after = record.Seq
			}
			if len(records) > 0 {
				continue
			}
			select {
			case <-changed:
			case <-ctx.Done():
				yield(core.Record{}, ctx.Err())
				return
			}
		}
	}
}

// Record implements core.Log.
func (s *Store) Record(ctx context.Context, seq uint64) (core.Record, error) {
	if err := ctx.Err(); err != nil {
		return core.Record{}, err
	}
	return s.machine.Record(seq)
}

// Head implements core.Log.
func (s *Store) Head(ctx context.Context) (head core.TreeHead, err error) {
	if err := ctx.Err(); err != nil {
		return head, err
	}
	err = s.machine.Tree(func(_ audit.Nodes, now core.TreeHead) error {
		head = now
		return nil
	})
	return head, err
}

// HeadAt implements core.Log.
func (s *Store) HeadAt(ctx context.Context, size uint64) (head core.TreeHead, err error) {
	err = s.tree(ctx, size, func(nodes audit.Nodes, now core.TreeHead) error {
		root, err := audit.RootAt(nodes, size)
		head = core.TreeHead{Origin: now.Origin, Size: size, Root: root}
		return err
	})
	return head, err
}

// InclusionProof implements core.Log.
func (s *Store) InclusionProof(ctx context.Context, seq, size uint64) (path []core.Hash, err error) {
	err = s.tree(ctx, size, func(nodes audit.Nodes, _ core.TreeHead) (err error) {
		path, err = audit.ProveInclusion(nodes, seq, size)
		return err
	})
	return path, err
}

// ConsistencyProof implements core.Log.
func (s *Store) ConsistencyProof(ctx context.Context, first, second uint64) (path []core.Hash, err error) {
	err = s.tree(ctx, second, func(nodes audit.Nodes, _ core.TreeHead) (err error) {
		path, err = audit.ProveConsistency(nodes, first, second)
		return err
	})
	return path, err
}

func (s *Store) tree(ctx context.Context, size uint64, read func(audit.Nodes, core.TreeHead) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return s.machine.Tree(func(nodes audit.Nodes, head core.TreeHead) error {
		if size > head.Size {
			return core.Errorf(core.CodeNotFound, "the log has %d records, not %d", head.Size, size)
		}
		return read(nodes, head)
	})
}

// Verify reads the complete state and recomputes it from the records. It repairs nothing, and does not block the store.
// CodeCorrupt describes the difference.
func (s *Store) Verify(ctx context.Context) error { return s.machine.Verify(ctx) }

// ReadIndex returns a sequence number that includes everything that was committed on any node before the call. After
// WaitApplied with this number, reads on this node are linearizable. It works on every node that has the
// history of the leader.
func (s *Store) ReadIndex(ctx context.Context) (seq uint64, err error) {
	if err := ctx.Err(); err != nil {
		return 0, core.Errorf(core.CodeTimeout, "read index: %w", err)
	}
	err = s.atLeader(ctx, func() (err error) {
		seq, err = s.readIndexHere(ctx)
		return err
	}, func(leader forward.Peer) (err error) {
		seq, err = s.readIndexAt(ctx, leader)
		if core.CodeOf(err) == core.CodeTimeout && ctx.Err() == nil {
			// Unlike a transaction, this request can always be repeated.
			err = core.Errorf(core.CodeUnavailable, "read index: %w", err)
		}
		return err
	})
	return seq, err
}

func (s *Store) readIndexHere(ctx context.Context) (uint64, error) {
	if !s.IsLeader() {
		return 0, s.notLeader()
	}
	return s.barriers.wait(ctx, s.barrier)
}

// barrier commits an empty entry. Its commit proves that no other leader had started when it was proposed. Heartbeats
// do not prove that, because VerifyLeader accepts responses to earlier ones.
func (s *Store) barrier() (uint64, error) {
	err := s.awaitRaft(s.raft.Barrier(0))
	switch {
	case err == nil:
		return s.Seq(), nil
	case errors.Is(err, raft.ErrRaftShutdown):
		return 0, core.Errorf(core.CodeUnavailable, "the store of node %q has stopped", s.config.Node)
	}
	return 0, s.notLeader()
}

// barriers lets all requests that arrive while a barrier is running share the next one.
type barriers struct {
	mu      sync.Mutex
	next    *barrierCall // not started; nil: no request waits
	running bool
}

type barrierCall struct {
	done chan struct{} // closed when seq or err is set
	seq  uint64
	err  error
}

func (b *barriers) wait(ctx context.Context, barrier func() (uint64, error)) (uint64, error) {
	b.mu.Lock()
	call := b.next
	if call == nil {
		call = &barrierCall{done: make(chan struct{})}
		b.next = call
	}
	if !b.running {
		b.running = true
		go b.run(barrier)
	}
	b.mu.Unlock()
	select {
	case <-call.done:
		return call.seq, call.err
	case <-ctx.Done():
		return 0, core.Errorf(core.CodeTimeout, "read index: %w", ctx.Err())
	}
}

func (b *barriers) run(barrier func() (uint64, error)) {
	for {
		b.mu.Lock()
		call := b.next
		b.next = nil
		b.running = call != nil
		b.mu.Unlock()
		if call == nil {
			return
		}
		call.seq, call.err = barrier()
		close(call.done)
	}
}
