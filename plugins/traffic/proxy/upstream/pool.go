package upstream

import (
	"slices"
	"sync"
	"time"
)

// An endpoint may close an idle connection at any time, and a request that is being sent then may be lost. So the proxy
// closes idle connections earlier than the endpoint does: a second before the end that the endpoint has announced (with
// short times, after half the time), or after defaultIdle, because common servers keep idle connections for 5 s.
const (
	defaultIdle  = 4 * time.Second
	idleMargin   = time.Second
	maxIdleTime  = 30 * time.Second
	maxIdleConns = 512 // connections to one endpoint
	// trustIdle is how long an idle connection counts as open without asking the kernel.
	trustIdle = 5 * time.Millisecond
	// sweepDelay lets one sweep close several connections.
	sweepDelay = time.Second / 2
)

// idleTimeout is how long c may be idle before its next request.
func (c *Conn) idleTimeout() time.Duration {
	said := c.Response.Idle
	switch {
	case c.HTTP2: // HTTP/2 announces the end of a connection
		return maxIdleTime
	case said == 0:
		return defaultIdle
	}
	return min(said-min(idleMargin, said/2), maxIdleTime)
}

// Pool has the idle connections to one endpoint, the most recently used last.
type Pool struct {
	mu      sync.Mutex
	idle    []*Conn
	closed  bool
	sweeper *time.Timer
}

// Get returns an idle connection that is still open, or nil. once: the request cannot be repeated. Then Get returns
// only a connection that was used within the last second and is open according to the kernel, because the endpoint will
// hardly close it in this moment.
func (p *Pool) Get(now time.Time, once bool) *Conn {
	for {
		p.mu.Lock()
		n := len(p.idle)
		if n == 0 {
			p.mu.Unlock()
			return nil
		}
		c := p.idle[n-1]
		idle := now.Sub(c.idleSince)
		if once && idle > time.Second {
			p.mu.Unlock()
			return nil // the others have been idle for longer
		}
		p.idle[n-1] = nil
		p.idle = p.idle[:n-1]
		p.mu.Unlock()
		if now.Before(c.idleUntil) && (!once && idle < trustIdle && c.Reader.Buffered() == 0 || !c.Stale()) {
			c.Reused = true
			return c
		}
		_ = c.Close()
	}
}

// Put keeps c for another request.
func (p *Pool) Put(c *Conn, now time.Time) {
	timeout := c.idleTimeout()
	c.idleSince, c.idleUntil = now, now.Add(timeout)
	p.mu.Lock()
	if p.closed || len(p.idle) >= maxIdleConns || c.Reader.Buffered() > 0 {
		p.mu.Unlock()
		_ = c.Close()
		return
	}
	p.idle = append(p.idle, c)
	if p.sweeper == nil {
		p.sweeper = time.AfterFunc(timeout+sweepDelay, p.sweep)
	}
	p.mu.Unlock()
}

// sweep closes connections that have been idle for too long. The timer runs only while there are idle connections.
func (p *Pool) sweep() {
	now := time.Now()
	var old []*Conn
	var next time.Time
	p.mu.Lock()
	p.idle = slices.DeleteFunc(p.idle, func(c *Conn) bool {
		if !now.Before(c.idleUntil) {
			old = append(old, c)
			return true
		}
		if next.IsZero() || c.idleUntil.Before(next) {
			next = c.idleUntil
		}
		return false
	})
	p.sweeper = nil
	if len(p.idle) > 0 && !p.closed {
		p.sweeper = time.AfterFunc(next.Sub(now)+sweepDelay, p.sweep)
	}
	p.mu.Unlock()
	for _, c := range old {
		_ = c.Close()
	}
}

// Close closes the idle connections, and those that are put back later.
func (p *Pool) Close() {
	p.mu.Lock()
	idle := p.idle
	p.idle, p.closed = nil, true
	if p.sweeper != nil {
		p.sweeper.Stop()
		p.sweeper = nil
	}
	p.mu.Unlock()
	for _, c := range idle {
		_ = c.Close()
	}
}

// Drop closes the idle connections, because the endpoint's machine is unreachable.
func (p *Pool) Drop() {
	p.mu.Lock()
	idle := p.idle
	p.idle = nil
	p.mu.Unlock()
	for _, c := range idle {
		_ = c.Close()
	}
}

// Open lets a closed pool keep connections again, for an endpoint that has returned to the route.
func (p *Pool) Open() {
	p.mu.Lock()
	p.closed = false
	p.mu.Unlock()
}
