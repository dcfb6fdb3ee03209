package agent

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

// fetches has the running and finished fetches of one target, so that the instances of a revision fetch their artifact
// only once.
type fetches struct {
	mu       sync.Mutex
	byDigest map[string]*fetch
}

type fetch struct {
	done      chan struct{} // closed at the end
	err       error
	waiting   int
	cancel    context.CancelFunc
	progress  atomic.Pointer[core.Fetch] // reported by the driver; nil: not yet
	reporting chan struct{}              // has one token; the waiting instance that takes it reports the progress
}

// fetch fetches an artifact, or waits for a running fetch of it. The fetch is cancelled when no instance waits for it.
// One of the waiting instances reports the progress: report is called with each change, and with nil at the end.
func (c *computeTarget) fetch(
	ctx context.Context, driver sdk.Compute, artifact sdk.Artifact, report func(*core.Fetch),
) error {
	f := c.fetches.join(artifact.Digest, func(f *fetch) {
		fetching, cancel := context.WithCancel(context.WithoutCancel(ctx))
		f.cancel = cancel
		c.agent.group.Go(func() {
			defer cancel()
			f.err = driver.Fetch(fetching, artifact, func(p sdk.FetchProgress) {
				f.progress.Store(&core.Fetch{Done: p.Done, Total: p.Total})
			})
			if f.err != nil {
				c.fetches.drop(artifact.Digest, f)
			}
			close(f.done)
		})
	})
	defer c.fetches.leave(f)
	select {
	case <-f.done:
	case <-ctx.Done():
	case <-f.reporting:
		f.reportProgress(ctx, c.agent.started, report)
		f.reporting <- struct{}{} // if this instance was cancelled, another one continues
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return f.err
}

// join returns the fetch of a digest, and starts it if necessary.
func (s *fetches) join(digest string, start func(*fetch)) *fetch {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, ok := s.byDigest[digest]
	if !ok {
		f = &fetch{done: make(chan struct{}), reporting: make(chan struct{}, 1)}
		f.reporting <- struct{}{}
		if s.byDigest == nil {
			s.byDigest = map[string]*fetch{}
		}
		s.byDigest[digest] = f
		start(f)
	}
	f.waiting++
	return f
}

// leave cancels a running fetch if no other instance waits for it.
func (s *fetches) leave(f *fetch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.waiting--
	select {
	case <-f.done:
	default:
		if f.waiting == 0 {
			for digest, other := range s.byDigest {
				if other == f {
					delete(s.byDigest, digest)
				}
			}
			f.cancel()
		}
	}
}

// drop removes a failed fetch, so that the next call repeats it.
func (s *fetches) drop(digest string, f *fetch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byDigest[digest] == f {
		delete(s.byDigest, digest)
	}
}

// forget removes the finished fetch of a digest, so that the next call asks the driver again. Empty: of all digests.
func (s *fetches) forget(digest string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for d, f := range s.byDigest {
		select {
		case <-f.done:
			if digest == "" || d == digest {
				delete(s.byDigest, d)
			}
		default:
		}
	}
}

const (
	// progressInterval is the shortest interval between reports of a fetch. All fetches of a node report at the same
	// times, so that few transactions are needed.
	progressInterval = time.Second
	// progressShare makes reports of long fetches less frequent: the interval is a twentieth of the time since the start.
	// The log keeps each report, and a fetch of an hour causes about 150.
	progressShare = 20
)

// reportProgress reports changes of the progress until the fetch or ctx ends. It reports nothing of a fetch that ends
// within progressInterval.
func (f *fetch) reportProgress(ctx context.Context, beats time.Time, report func(*core.Fetch)) {
	began := time.Now()
	var last *core.Fetch
	next := time.NewTimer(untilNextReport(began, began, beats))
	defer next.Stop()
	for {
		select {
		case <-f.done:
			report(nil)
			return
		case <-ctx.Done():
			return
		case now := <-next.C:
			if now := f.progress.Load(); now != nil && (last == nil || *now != *last) {
				report(now)
				last = now
			}
			next.Reset(untilNextReport(now, began, beats))
		}
	}
}

// untilNextReport returns the delay until the next report of a fetch that started at began. Reports are multiples of
// progressInterval after beats.
func untilNextReport(now, began, beats time.Time) time.Duration {
	at := now.Add(max(progressInterval, now.Sub(began)/progressShare)).Sub(beats)
	return (at + progressInterval - 1).Truncate(progressInterval) - now.Sub(beats)
}
