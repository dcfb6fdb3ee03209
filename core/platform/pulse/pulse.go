// Package pulse lets the periodic loops of a process wake together. On a node at rest, waking the process costs more
// than the work of a loop.
package pulse

import (
	"context"
	"time"

	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	beat = 250 * time.Millisecond // between the moments at which loops wake
	rare = 10 * time.Second       // a loop with such pauses costs too little to matter
)

// Within shortens a pause that begins now, so that it ends on a beat. Very short and long ones stay as they are.
func Within(pause time.Duration) time.Duration {
	if pause < beat || pause >= rare {
		return pause
	}

	end := time.Now().Add(pause)
	return pause - end.Sub(end.Truncate(beat))
}

// Ticker is a time.Ticker that ticks on beats.
type Ticker struct {
	C    <-chan struct{}
	Stop func()
}

// NewTicker returns a ticker whose ticks are at most one interval apart. It drops ticks for a slow reader.
func NewTicker(interval time.Duration) Ticker {
	ctx, stop := context.WithCancel(context.Background())
	ticks := make(chan struct{}, 1)
	go func() {
		for retry.Pause(ctx, Within(interval)) == nil {
			select {
			case ticks <- struct{}{}:
			default:
			}
		}
	}()
	return Ticker{C: ticks, Stop: stop}
}
