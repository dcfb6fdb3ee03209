// Package calls ends the running calls of a driver when it is closed, so that another process can take over the target.
package calls

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk"
)

// errEnding is the error of calls that are cancelled by Close.
var errEnding = sdk.Unavailable(time.Second, "the driver is ending")

// Group has the running calls and the background goroutines of a target. New creates one.
type Group struct {
	ctx    context.Context
	cancel context.CancelCauseFunc

	mu      sync.Mutex // so that no call begins after Close has begun to wait
	running sync.WaitGroup
}

// New returns a Group without calls.
func New() *Group {
	g := &Group{}
	g.ctx, g.cancel = context.WithCancelCause(context.Background())
	return g
}

// Context returns a context for background goroutines. It ends when Close is called.
func (g *Group) Context() context.Context { return g.ctx }

// Begin registers a call. It returns a context for the call, which ends with ctx or when Close is called. The call must
// run done at its end. After Close, Begin returns an error.
func (g *Group) Begin(ctx context.Context) (_ context.Context, done func(), err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ctx.Err() != nil {
		return nil, nil, context.Cause(g.ctx)
	}
	g.running.Add(1)
	ctx, cancel := context.WithCancelCause(ctx)
	detach := context.AfterFunc(g.ctx, func() { cancel(context.Cause(g.ctx)) })
	return ctx, func() { detach(); cancel(nil); g.running.Done() }, nil
}

// Go runs f in the background, and Close waits for it. Use it before Close, or in a registered call or another f.
func (g *Group) Go(f func()) { g.running.Go(f) }

// Close cancels all calls with an Unavailable error. It returns when they and all background goroutines have ended, or
// with an error when ctx ends.
func (g *Group) Close(ctx context.Context) error {
	g.mu.Lock()
	g.cancel(errEnding)
	g.mu.Unlock()
	idle := make(chan struct{})
	go func() { g.running.Wait(); close(idle) }()
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("some calls have not ended: %w", context.Cause(ctx))
	}
}
