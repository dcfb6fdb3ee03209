// Package retry has pauses between attempts.
package retry

import (
	"cmp"
	"context"
	"time"
)

// Pause waits for d. If ctx ends before, it returns the cause immediately.
func Pause(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Backoff is a pause that doubles with each attempt. The zero Backoff is ready for use. It belongs to one goroutine.
type Backoff struct {
	First time.Duration // 0: 100 ms
	Most  time.Duration // 0: a minute

	next time.Duration
}

// Next returns the next pause, and doubles the one after it.
func (b *Backoff) Next() time.Duration {
	most := cmp.Or(b.Most, time.Minute)
	now := min(cmp.Or(b.next, b.First, 100*time.Millisecond), most)
	b.next = min(2*now, most)
	return now
}

// Wait pauses for Next.
func (b *Backoff) Wait(ctx context.Context) error { return Pause(ctx, b.Next()) }

// Reset starts with First again. Call it after a success.
func (b *Backoff) Reset() { b.next = 0 }

// Delay returns the pause after that many failures in a row: first after one, twice as much after two, and so on up to
// most. It is the pure form of Backoff, for callers that store the number of failures.
func Delay(first, most time.Duration, failures int) time.Duration {
	pause := first
	for ; failures > 1 && pause < most; failures-- {
		pause *= 2
	}
	return min(pause, most)
}
