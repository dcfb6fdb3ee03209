// Package waittest lets a test wait for an event. The limit is so long that only a failure reaches it, so the speed of
// the machine does not decide the result.
package waittest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/instarhq/instar/sdk/kit/retry"
)

// Limit is how long a test waits for an event that takes seconds on an idle machine.
const Limit = 4 * time.Minute

// The pause between two attempts starts at shortest, and doubles up to longest.
const (
	shortest = time.Millisecond
	longest  = 50 * time.Millisecond
)

// T is the part of testing.TB that waiting needs.
type T interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Until waits until the condition holds, and fails the test after Limit. what completes "waiting for …".
func Until(t T, what string, condition func() bool) {
	t.Helper()
	For(t, what, Check(condition))
}

// For waits until check returns nil, and fails the test after Limit with the last error.
func For(t T, what string, check func() error) {
	t.Helper()
	// Not the context of the test: it has ended when a clean-up function waits.
	if err := Poll(context.Background(), Limit, what, check); err != nil {
		t.Fatalf("%v", err)
	}
}

var errNotYet = errors.New("it did not happen")

// Check turns a condition into a check for Poll.
func Check(condition func() bool) func() error {
	return func() error {
		if condition() {
			return nil
		}
		return errNotYet
	}
}

// Poll calls check until it returns nil, the limit has passed, or ctx ends. It is for callers without a test, such as
// benchmarks, and for limits that are part of a contract. The last attempt begins after the limit, so a process that
// was suspended does not fail for that reason.
func Poll(ctx context.Context, limit time.Duration, what string, check func() error) error {
	began := time.Now()
	pause := retry.Backoff{First: shortest, Most: longest}
	for {
		isLast := time.Since(began) >= limit
		err := check()
		if err == nil {
			return nil
		}
		if isLast {
			return fmt.Errorf("waited %s for %s: %w", limit, what, err)
		}
		if cause := pause.Wait(ctx); cause != nil {
			return fmt.Errorf("waiting for %s: %w (last attempt: %w)", what, cause, err)
		}
	}
}
