package state

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"sort"
	"time"

	"github.com/instarhq/instar/core"
)

// Record reads one record of the log. If it does not exist yet, Record waits for it.
func (s *State) Record(ctx context.Context, seq uint64) (core.Record, error) {
	if seq == 0 {
		return core.Record{}, core.Errorf(core.CodeNotFound, "record 0 does not exist: the first record is 1")
	}
	for rec, err := range s.source.Changes(ctx, seq-1) {
		return rec, err
	}
	return core.Record{}, ctx.Err()
}

func (t *typedTable[T]) At(ctx context.Context, s *State, id string, seq uint64) (T, error) {
	var v T
	o, err := s.source.Get(ctx, t.kind, id, seq)
	if err != nil {
		return v, err
	}
	e, err := decode(t.kind, id, o.Seq, o.Value)
	if err != nil {
		return v, err
	}
	return e.value.(T), nil
}

func (t *typedTable[T]) Decode(op *core.Op) (value T, ok bool) {
	if op.Kind != t.kind || op.Delete {
		return value, false
	}
	return value, json.Unmarshal(op.Value, &value) == nil
}

type readRecord = func(context.Context, uint64) (core.Record, error)

// skippingDamage reads the next intact one of the first n records in place of a damaged one. Otherwise a search would
// fail at a hole that is far from its result.
func skippingDamage(read readRecord, n uint64) readRecord {
	return func(ctx context.Context, seq uint64) (core.Record, error) {
		for ; ; seq++ {
			record, err := read(ctx, seq)
			if core.CodeOf(err) != core.CodeCorrupt || seq >= n {
				return record, err
			}
		}
	}
}

// RecordsUntil returns how many of the first n records of a log are not after a time.
//
// The times of records never decrease. So after a clock that was ahead, the last records all have one time, and their
// clocks tell them apart.
func RecordsUntil(
	ctx context.Context, read readRecord, n uint64, until time.Time,
) (count uint64, failed error) {
	if n == 0 {
		return 0, nil
	}
	read = skippingDamage(read, n)
	last, failed := read(ctx, n)
	countBefore := func(isLater func(core.Meta) bool) uint64 {
		return uint64(sort.Search(int(n), func(i int) bool {
			record, err := read(ctx, uint64(i)+1)
			if m := record.Txn.Meta; m.Clock.IsZero() && !last.Txn.Meta.Clock.IsZero() && m.Time.Equal(last.Txn.Meta.Time) {
				record, err = read(ctx, uint64(i)+2) // the record of a restore has no clock
			}
			failed = cmp.Or(failed, err)
			return isLater(record.Txn.Meta)
		}))
	}

	if held := last.Txn.Meta; !held.Clock.IsZero() {
		isHeld := func(m core.Meta) bool { return m.Time.Equal(held.Time) && !m.Clock.IsZero() }
		count = countBefore(func(m core.Meta) bool { return isHeld(m) && m.Clock.After(until) })
		if count > countBefore(isHeld) {
			return count, failed
		}
	}

	count = countBefore(func(m core.Meta) bool { return m.Time.After(until) })
	return count, failed
}

// SeqAt returns the newest record that is not after a time.
func (s *State) SeqAt(ctx context.Context, at time.Time) (uint64, error) {
	after, failed := RecordsUntil(ctx, s.Record, s.source.Seq(), at)
	if failed != nil {
		return 0, fmt.Errorf("find the record of %s: %w", at.Format(time.RFC3339), failed)
	}
	if after < s.source.Seq() { // if a hole follows, it may have the wanted record
		if _, err := s.Record(ctx, after+1); err != nil {
			return 0, fmt.Errorf("find the record of %s: %w", at.Format(time.RFC3339), err)
		}
	}
	if after == 0 {
		return 0, core.Errorf(core.CodeNotFound, "%s is before the first record of this cluster", at.Format(time.RFC3339))
	}
	return after, nil
}
