package state

import (
	"context"
	"encoding/json"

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
