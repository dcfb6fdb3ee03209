package state

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
)

// Past is the state at an earlier record. It moves forward record by record, which is much faster than loading the
// state of each one.
type Past struct {
	state   *State
	ignored []core.Kind
}

// PastAt returns the state after record seq; 0: before the first one. Objects of the ignored kinds stay as they are
// then.
func (s *State) PastAt(ctx context.Context, seq uint64, ignored ...core.Kind) (*Past, error) {
	p := &Past{state: New(s.source), ignored: ignored}
	return p, p.state.load(ctx, seq)
}

// View returns the state after the last applied record. Later records do not change it.
func (p *Past) View() *View { return p.state.View() }

// Apply applies the next record.
func (p *Past) Apply(record core.Record) error {
	record.Txn.Ops = slices.DeleteFunc(slices.Clone(record.Txn.Ops), func(op core.Op) bool {
		return slices.Contains(p.ignored, op.Kind)
	})
	return p.state.apply(record)
}
