package health

import (
	"context"
	"sync"
)

// Freezes records when the agent freezes an instance. A frozen instance cannot answer, and that says nothing about its
// health.
type Freezes struct {
	mu    sync.Mutex
	ended chan struct{} // closed at the end of the latest freeze; nil: there was none
}

// Begin records the start of a freeze. Freezes must not overlap.
func (f *Freezes) Begin() (end func()) {
	ended := make(chan struct{})
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ended = ended
	return func() { close(ended) }
}

func (f *Freezes) latest() chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.ended
}

// exclude returns a prober that waits for the end of a freeze, and repeats a failed probe that has overlapped one.
func (f *Freezes) exclude(probe Prober) Prober {
	if f == nil {
		return probe
	}
	return func(ctx context.Context) error {
		for {
			before := f.latest()
			if before != nil {
				select {
				case <-before:
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			if err := probe(ctx); err == nil || f.latest() == before {
				return err
			}
		}
	}
}
