package docker

import (
	"context"
	"fmt"
	"runtime/debug"
)

// runDetached runs the work of a call. If the caller cancels, it returns immediately, although the engine or the disk
// may be slow. The work then continues in the background until it has cleaned up, for at most cleanUpTimeout. It keeps
// the instance's lock for that time, and Close waits for it. The caller must be a call of t.Calls. A panic is passed on
// to the caller.
func runDetached[T any](ctx context.Context, t *target, work func() (T, error)) (T, error) {
	type outcome struct {
		value    T
		err      error
		panicked any
	}
	over := make(chan outcome, 1)
	t.Calls.Go(func() {
		var o outcome
		defer func() {
			if p := recover(); p != nil {
				o.panicked = fmt.Sprintf("%v\n%s", p, debug.Stack())
				t.logger.Error("a call has panicked", "panic", o.panicked)
			}
			over <- o
		}()
		o.value, o.err = work()
	})
	select {
	case o := <-over:
		if o.panicked != nil {
			panic(o.panicked)
		}
		return o.value, o.err
	case <-ctx.Done():
		var none T
		return none, context.Cause(ctx)
	}
}
