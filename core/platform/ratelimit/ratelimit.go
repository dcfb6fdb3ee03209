// Package ratelimit limits how often each source does something: fails to log in or to join, or causes a line in the
// log.
package ratelimit

import (
	"container/list"
	"net"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// maxSources is the maximum number of sources in a Limiter.
const maxSources = 4096

// Limiter has a token bucket for each source. It forgets the source that was used longest ago when there are too many.
// Safe for concurrent use.
type Limiter struct {
	limit rate.Limit
	burst int
	now   func() time.Time

	mu      sync.Mutex
	sources map[string]*list.Element
	recent  *list.List // of *source, the one used last in front
}

type source struct {
	name       string
	bucket     *rate.Limiter
	suppressed int // events over the limit since the last one within it
}

// New makes a limiter that allows each source a burst of events, and limit events a second after it. now is the clock.
func New(limit rate.Limit, burst int, now func() time.Time) *Limiter {
	return &Limiter{limit: limit, burst: burst, now: now, sources: map[string]*list.Element{}, recent: list.New()}
}

// Count counts an event of a source. wait is 0 for an event within the limit, and suppressed is then the number of
// events over the limit since the last one within it. For an event over the limit, wait is the time until the next one
// is allowed, at least a second.
func (l *Limiter) Count(name string) (wait time.Duration, suppressed int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.source(name)
	now := l.now()
	if s.bucket.AllowN(now, 1) {
		suppressed, s.suppressed = s.suppressed, 0
		return 0, suppressed
	}
	s.suppressed++
	return l.waitFor(s, now), 0
}

// Wait returns the time until an event of a source is allowed; 0: now. It counts nothing.
func (l *Limiter) Wait(name string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	e, ok := l.sources[name]
	if !ok {
		return 0
	}
	return l.waitFor(e.Value.(*source), l.now())
}

func (l *Limiter) waitFor(s *source, now time.Time) time.Duration {
	missing := 1 - s.bucket.TokensAt(now)
	if missing <= 0 {
		return 0
	}
	return max(time.Second, time.Duration(missing/float64(l.limit)*float64(time.Second)))
}

func (l *Limiter) source(name string) *source {
	if e, ok := l.sources[name]; ok {
		l.recent.MoveToFront(e)
		return e.Value.(*source)
	}
	if len(l.sources) >= maxSources {
		oldest := l.recent.Back()
		delete(l.sources, l.recent.Remove(oldest).(*source).name)
	}
	s := &source{name: name, bucket: rate.NewLimiter(l.limit, l.burst)}
	l.sources[name] = l.recent.PushFront(s)
	return s
}

// SourceOf returns the source of a request from a remote address: an IPv4 address, or an IPv6 network of 64 bits,
// because one machine can use all addresses of such a network.
func SourceOf(remote string) string {
	host, _, err := net.SplitHostPort(remote)
	if err != nil {
		return remote
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return host
	}
	ip = ip.Unmap().WithZone("")
	if ip.Is6() {
		if network, err := ip.Prefix(64); err == nil {
			return network.String()
		}
	}
	return ip.String()
}
