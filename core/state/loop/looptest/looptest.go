// Package looptest runs loops of the leader in tests.
package looptest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// NewRunner returns a strict runner for a node that always leads.
func NewRunner(st *state.State) *loop.Runner {
	return &loop.Runner{
		State:   st,
		Lead:    func(ctx context.Context, fn func(context.Context) error) error { return fn(ctx) },
		CatchUp: func(context.Context) error { return nil },
		Strict:  true,
		Metrics: &loop.Metrics{},
		Now:     time.Now,
		Logger:  hclog.NewNullLogger(),
	}
}

// Run runs loops until ctx ends. The test fails if one of them writes a kind that it has not declared.
func Run(ctx context.Context, tb testing.TB, st *state.State, loops ...loop.Loop) {
	tb.Helper()
	err := NewRunner(st).Run(ctx, loops)
	if !errors.Is(err, context.Cause(ctx)) {
		tb.Errorf("the loops have ended: %v", err)
	}
}
