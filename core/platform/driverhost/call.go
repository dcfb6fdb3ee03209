package driverhost

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/instarhq/instar/sdk"
)

// Default timeouts of calls. They are also the maximum for callers with a longer one. They end only calls of a hanging
// driver, so they are much longer than the work takes.
const (
	quickCall = 30 * time.Second // reads, and fast writes to a data plane
	workCall  = 5 * time.Minute  // creates an instance
	bulkCall  = time.Hour        // transfers an artifact
)

// enter returns the current session. An upgrade waits for the end of the call before it ends the session. While a
// process is being replaced, enter waits.
func (t *target) enter(ctx context.Context) (*session, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.gate != nil {
		gate := t.gate
		t.mu.Unlock()
		select {
		case <-gate:
		case <-ctx.Done():
		}
		t.mu.Lock()
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	if t.current == nil {
		return nil, sdk.Unavailable(time.Second, "%s is not up: %s",
			t.key, cmp.Or(t.status.Reason, "its driver has just ended"))
	}
	t.current.calls.Add(1)
	return t.current, nil
}

// call runs one call with a deadline on the current process.
func call[D, R any](
	ctx context.Context, t *target, method string, limit time.Duration, do func(context.Context, D) (R, error),
) (result R, err error) {
	began := time.Now()
	defer func() { t.observe(ctx, method, began, err) }()
	s, err := t.enter(ctx)
	if err != nil {
		return result, err
	}
	defer s.calls.Done()
	if limit > quickCall {
		s.working.Add(1)
		defer s.working.Add(-1)
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	result, err = do(limited, s.driver.(D))
	return result, t.scrubError(ctx, t.explain(ctx, s, addHint(s.desc.Workload, err), limit))
}

// run is like call, without a result.
func run[D any](
	ctx context.Context, t *target, method string, limit time.Duration, do func(context.Context, D) error,
) error {
	_, err := call(ctx, t, method, limit,
		func(ctx context.Context, d D) (struct{}, error) { return struct{}{}, do(ctx, d) })
	return err
}

// stream runs a call without a timeout. It ends with the session: an upgrade does not wait for streams.
func stream[D any](ctx context.Context, t *target, method string, do func(context.Context, D) error) (err error) {
	defer func() { t.observe(ctx, method, time.Time{}, err) }()
	s, err := t.enter(ctx)
	if err != nil {
		return err
	}
	defer s.calls.Done()
	both, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	err = do(both, s.driver.(D))
	if ctx.Err() == nil && s.ctx.Err() != nil {
		return sdk.Unavailable(0, "%s: its process is being replaced", t.key)
	}
	return t.scrubError(ctx, t.explain(ctx, s, err, 0))
}

// explain adds the target to errors of the process, which do not come from the driver itself.
func (t *target) explain(ctx context.Context, s *session, err error, limit time.Duration) error {
	switch {
	case err == nil, ctx.Err() != nil:
		return err
	case errors.Is(err, context.DeadlineExceeded):
		return sdk.Unavailable(0, "%s did not answer within %s", t.key, limit)
	case errors.Is(err, context.Canceled):
		return sdk.Unavailable(0, "%s: the call was cut off", t.key)
	case sdk.CodeOf(err) != sdk.CodeUnavailable:
		return err
	}
	select {
	case <-s.proc.Done():
		return sdk.Unavailable(time.Second, "%s: its process ended during the call: %s", t.key, s.proc.Exit())
	default:
		return err
	}
}
