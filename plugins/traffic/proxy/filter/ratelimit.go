package filter

import (
	"math"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk"
)

func limitRate(f *sdk.Filters) step {
	l := &limiter{limit: *f.RateLimit, start: time.Now()}
	return func(p *Passage) *Answer {
		wait := l.take(p.Client)
		if wait <= 0 {
			return nil
		}
		return Text(429, "too many requests").With("Retry-After", strconv.Itoa(int(math.Ceil(wait.Seconds()))))
	}
}

// maxClients bounds each of the two tables of a limiter.
const maxClients = 50_000

// limiter has a token bucket for each client, stored as the time at which it is full again.
type limiter struct {
	limit sdk.RateLimit
	start time.Time // all times count from here

	mu sync.Mutex
	// When recent is full or a period old, it replaces older. So only clients that were silent meanwhile are forgotten.
	recent, older map[[16]byte]time.Duration
	replaced      time.Duration
}

// take counts a request, or returns a positive time that the client must wait.
func (l *limiter) take(client netip.Addr) time.Duration {
	key := client.As16()
	if client.Is6() {
		clear(key[8:]) // one machine can have a whole /64
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Since(l.start)
	if l.recent == nil || len(l.recent) >= maxClients || now-l.replaced > l.limit.Per {
		l.recent, l.older, l.replaced = map[[16]byte]time.Duration{}, l.recent, now
	}
	full, cost := max(now, l.recent[key], l.older[key]), l.limit.Per/time.Duration(l.limit.Requests)
	wait := full + cost - now - l.limit.Per
	if wait <= 0 {
		full += cost
	}
	l.recent[key] = full
	return wait
}
