package state

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// maxAttempts limits how often Update repeats its function after conflicts. Many kinds have several writers (DESIGN.md
// lists them), but they rarely write one object at the same moment, so more than a few conflicts mean a bug.
const maxAttempts = 16

// opOverhead is an upper estimate of the bytes that an operation needs in a record besides its value, kind and id.
const opOverhead = 32

// Tx is a writable snapshot. Reads return what was written before.
type Tx struct {
	view    *View
	scratch *objects // a draft of the snapshot
	meta    core.Meta
	ops     map[opKey]core.Op
	order   []opKey
	size    int
	absent  []opKey // objects that must not exist
	err     error
}

func (t *typedTable[T]) RequireAbsent(tx *Tx, id string) {
	if key := (opKey{t.kind, id}); !slices.Contains(tx.absent, key) {
		tx.absent = append(tx.absent, key)
	}
}

type opKey struct {
	kind core.Kind
	id   string
}

func (tx *Tx) objects() *objects { return tx.scratch }

// Seq returns the sequence number of the snapshot.
func (tx *Tx) Seq() uint64 { return tx.view.seq }

// Size returns an upper estimate of the transaction's bytes in the log. The store refuses more than core.MaxTxnBytes.
func (tx *Tx) Size() int { return tx.size }

// Describe sets the verb and reason of the transaction in the log, if they are known only after the decision.
func (tx *Tx) Describe(verb core.Verb, reason string) {
	tx.meta.Verb, tx.meta.Reason = string(verb), reason
}

// Update runs fn on a snapshot, and commits its writes as one transaction. The sequence numbers of the written objects
// are preconditions. If one of them has changed, fn runs again on a newer snapshot, so it must have no side effects.
// When Update returns, View has the transaction. If fn writes nothing, nothing is proposed and the receipt is zero. The
// same holds if a loop writes only what is stored already. An error of fn is returned unchanged. A Writer in ctx
// may refuse the transaction.
//
// With a request id in meta, the transaction is committed only once. If the request is repeated, the result is the
// first receipt, with Replayed set, even if fn now returns an error or writes nothing. If the store cannot say whether
// the request was committed, Update returns the store's error, so that the caller tries again.
func (s *State) Update(ctx context.Context, meta core.Meta, fn func(*Tx) error) (core.Receipt, error) {
	current := false // the snapshot has everything that the store had after fn returned without a write
	for attempt := 1; ; attempt++ {
		tx := s.begin(meta)
		ops, err := tx.runAs(ctx, fn)
		if err != nil || len(ops) == 0 {
			first, failure := s.answered(ctx, meta)
			newest := s.source.Seq()
			switch {
			case failure == nil:
				return first, s.Wait(ctx, first.Seq)
			case err != nil && core.Retryable(failure):
				return core.Receipt{}, failure
			case current || newest <= tx.Seq():
				return core.Receipt{}, err
			}
			// The view is behind the store. A newer write may change the result of fn, so it must run again.
			if err := s.Wait(ctx, newest); err != nil {
				return core.Receipt{}, err
			}
			current = true
			continue
		}
		receipt, err := s.source.Propose(ctx, core.Txn{Meta: tx.meta, Ops: ops})
		if err == nil {
			return receipt, s.Wait(ctx, receipt.Seq)
		}
		if !core.IsConflict(err) || attempt == maxAttempts {
			return core.Receipt{}, fmt.Errorf("%s: %w", tx.meta.Verb, err)
		}
		if err := s.catchUp(ctx, tx.Seq(), attempt); err != nil {
			return core.Receipt{}, err
		}
	}
}

// Rehearse runs fn like Update, and discards its writes.
func (s *State) Rehearse(fn func(*Tx) error) error {
	_, err := s.begin(core.Meta{}).run(fn)
	return err
}

func (s *State) begin(meta core.Meta) *Tx {
	view := s.View()
	return &Tx{view: view, scratch: view.all.draft(), meta: meta, ops: map[opKey]core.Op{}}
}

// run calls fn and returns the operations that it wrote.
func (tx *Tx) run(fn func(*Tx) error) ([]core.Op, error) {
	if err := fn(tx); err != nil {
		return nil, err
	}
	return tx.finish()
}

// answered returns the receipt of a request id that was committed before. An error that is not retryable means that it
// was not. It proposes a transaction whose precondition always fails: the store checks request ids before
// preconditions.
func (s *State) answered(ctx context.Context, meta core.Meta) (core.Receipt, error) {
	if meta.RequestID == "" {
		return core.Receipt{}, errNoRequest
	}
	never := core.Op{Kind: core.KindService, ID: "?request", Delete: true, IfSeq: core.AnySeq - 1}
	return s.source.Propose(ctx, core.Txn{Meta: meta, Ops: []core.Op{never}})
}

var errNoRequest = errors.New("the transaction has no request id")

// catchUp waits after a conflict until the view is newer than old. The replica may need a moment until it has the other
// write.
func (s *State) catchUp(ctx context.Context, old uint64, attempt int) error {
	if err := s.Wait(ctx, s.source.Seq()); err != nil || s.applied() > old {
		return err
	}
	short, cancel := context.WithTimeout(ctx, time.Duration(attempt)*10*time.Millisecond)
	defer cancel()
	if err := s.Wait(short, old+1); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return ctx.Err()
}

func (tx *Tx) put(kind core.Kind, id string, value any) {
	data, err := json.Marshal(value)
	if err != nil {
		tx.fail(fmt.Errorf("encode %s %q: %w", kind, id, err))
		return
	}
	stored := registered[kind]
	if err := CheckLevel(tx, "an object of the kind "+string(kind), stored.level); err != nil {
		tx.fail(err)
		return
	}
	tx.record(core.Op{Kind: kind, ID: id, Value: data})
	created := tx.view.all.createdOr(kind, id, tx.view.seq+1)
	tx.scratch.put(kind, &entry{id: id, seq: tx.view.seq, created: created, value: value, keys: stored.keys(value)})
}

func (tx *Tx) delete(kind core.Kind, id string) {
	if tx.scratch.delete(kind, id) != nil {
		tx.record(core.Op{Kind: kind, ID: id, Delete: true})
	}
}

// record keeps the last write of each object. The order is that of the first writes.
func (tx *Tx) record(op core.Op) {
	key := opKey{op.Kind, op.ID}
	before, again := tx.ops[key]
	if !again {
		tx.order = append(tx.order, key)
		tx.size += opOverhead + len(op.Kind) + len(op.ID)
	}
	tx.size += len(op.Value) - len(before.Value)
	if e := lookup(tx.view, op.Kind, op.ID); e != nil {
		op.IfSeq = e.seq
	}
	tx.ops[key] = op
}

func (tx *Tx) fail(err error) {
	if tx.err == nil {
		tx.err = err
	}
}

func (tx *Tx) finish() ([]core.Op, error) {
	if tx.err != nil {
		return nil, tx.err
	}
	ops := make([]core.Op, 0, len(tx.order))
	for _, key := range tx.order {
		op := tx.ops[key]
		if op.Delete && op.IfSeq == 0 {
			continue // created and deleted within this transaction
		}
		ops = append(ops, op)
	}
	if len(ops) == 0 || tx.isRepetition(ops) {
		return nil, nil
	}
	for _, key := range tx.absent {
		if _, written := tx.ops[key]; !written {
			ops = append(ops, core.Op{Kind: key.kind, ID: key.id, Delete: true})
		}
	}
	return ops, nil
}
