package load

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// Run is a running load.
type Run struct {
	config Config
	start  time.Time
	stop   context.CancelFunc
	users  sync.WaitGroup // all goroutines that send requests
	sent   atomic.Int64
	book   book
}

// Start starts the load. It runs until Stop, until ctx ends, or for MaxDuration.
func Start(ctx context.Context, config Config) (*Run, error) {
	if err := config.check(); err != nil {
		return nil, err
	}
	if config.Timeout == 0 {
		config.Timeout = 10 * time.Second
	}
	if config.Host == "" {
		config.Host = config.Target
	}
	ctx, cancel := context.WithTimeout(ctx, MaxDuration)
	r := &Run{config: config, start: time.Now(), stop: cancel}
	for _, stream := range config.Streams {
		r.begin(ctx, stream)
	}
	return r, nil
}

// Stop stops the load, waits for open requests, and returns all records.
func (r *Run) Stop() *Result {
	r.stop()
	r.users.Wait()
	b := &r.book
	return &Result{
		Start: r.start, Records: b.records, Judged: r.config.RevisionHeader != "",
		Sessions: b.sessions, Moved: b.moved, Lost: b.lost, Repeated: b.repeated, details: b.details,
	}
}

// Count returns how many requests have ended so far, and how many of them failed.
func (r *Run) Count() (requests, failed int) {
	r.book.mu.Lock()
	defer r.book.mu.Unlock()
	return len(r.book.records), r.book.failed
}

func (r *Run) begin(ctx context.Context, s Stream) {
	switch s.Kind {
	case KeepAlive:
		r.eachUser(s, func(plan schedule) { r.keepAlive(ctx, s, plan) })
	case WebSocket:
		r.eachUser(s, func(plan schedule) { r.webSocket(ctx, s, plan) })
	case HTTP2:
		clients := newHTTP2Clients(s.Users, r.config.Timeout)
		r.users.Go(func() {
			defer clients.close()
			r.open(ctx, s, func(n int, intended time.Duration) { r.http2(s, clients.pick(n), intended) })
		})
	default:
		r.users.Go(func() {
			r.open(ctx, s, func(n int, intended time.Duration) { r.fresh(s, n, intended) })
		})
	}
}

// eachUser starts the users of the stream with evenly distributed schedules.
func (r *Run) eachUser(s Stream, user func(schedule)) {
	think := time.Duration(float64(s.Users) / s.Rate * float64(time.Second))
	for u := range s.Users {
		plan := schedule{start: r.start, offset: think * time.Duration(u) / time.Duration(s.Users), every: think}
		r.users.Go(func() { user(plan) })
	}
}

// open sends each request of a stream at its planned time, independently of earlier ones.
func (r *Run) open(ctx context.Context, s Stream, send func(n int, intended time.Duration)) {
	plan := schedule{start: r.start, every: time.Duration(float64(time.Second) / s.Rate)}
	var under sync.WaitGroup
	defer under.Wait()
	slots := make(chan struct{}, maxInFlight)
	for n := 0; plan.wait(ctx, n) && r.another(); n++ {
		intended := plan.at(n)
		select {
		case slots <- struct{}{}:
		default:
			now := r.now()
			r.book.add(Record{
				Kind: s.Kind, Outcome: NotSent, Revision: NoRevision, Intended: intended, Begin: now, End: now,
			}, "too many requests under way")
			continue
		}
		under.Go(func() {
			defer func() { <-slots }()
			send(n, intended)
		})
	}
}

// another counts a request, and reports whether it may be sent.
func (r *Run) another() bool {
	return (r.sent.Add(1) <= int64(r.config.Requests) || r.config.Requests == 0) && !r.book.full()
}

func (r *Run) now() time.Duration { return time.Since(r.start) }

// revision returns the revision in the header of a response.
func (r *Run) revision(h http.Header) int32 {
	n, err := strconv.ParseInt(h.Get(r.config.RevisionHeader), 10, 32)
	if err != nil {
		return NoRevision
	}
	return int32(n)
}

// schedule is a sequence of planned starts at a constant interval.
type schedule struct {
	start         time.Time
	offset, every time.Duration
}

// at returns the n-th planned start, relative to the start of the run.
func (s schedule) at(n int) time.Duration { return s.offset + time.Duration(n)*s.every }

// wait waits until the n-th planned start. It returns false if ctx ends first.
func (s schedule) wait(ctx context.Context, n int) bool {
	if ctx.Err() != nil {
		return false
	}
	left := time.Until(s.start.Add(s.at(n)))
	if left <= 0 {
		return true
	}
	timer := time.NewTimer(left)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
