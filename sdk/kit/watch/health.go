// Package watch implements the endless calls of a driver, Probe and Watch, for any number of callers. Each caller gets
// the current state immediately and then every change.
package watch

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk"
)

// Health implements Probe. The zero Health is ready for use.
type Health struct {
	mu      sync.Mutex
	changed chan struct{} // closed at the next change; nil if no caller waits
}

// Changed makes every Probe check the health again now.
func (h *Health) Changed() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.changed != nil {
		close(h.changed)
		h.changed = nil
	}
}

func (h *Health) nextChange() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.changed == nil {
		h.changed = make(chan struct{})
	}
	return h.changed
}

// Probe reports the result of look immediately and then whenever it differs, until ctx ends. It calls look every
// interval, or only after Changed if the interval is 0. look must return soon, also if the backend does not answer.
func (h *Health) Probe(
	ctx context.Context, every time.Duration, look func(context.Context) sdk.Health, report func(sdk.Health) error,
) error {
	tick, stop := ticker(every)
	defer stop()
	var last sdk.Health
	for first := true; ; first = false {
		changed := h.nextChange() // before look, so that no change in between is lost
		now := look(ctx)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if first || !isSame(last, now) {
			if err := report(now); err != nil {
				return err
			}
			last = now
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-changed:
		case <-tick:
		}
	}
}

func isSame(a, b sdk.Health) bool {
	return a.Healthy == b.Healthy && a.Reason == b.Reason && a.Capacity == b.Capacity &&
		maps.Equal(a.Attributes, b.Attributes)
}

// ticker returns a ticker that never ticks if the interval is 0.
func ticker(every time.Duration) (tick <-chan time.Time, stop func()) {
	if every <= 0 {
		return nil, func() {}
	}
	t := time.NewTicker(every)
	return t.C, t.Stop
}
