package route

import (
	"context"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/upstream"
)

// An endpoint that accepts no connection is marked as down, and gets requests only when no other is left. A background
// goroutine tries to connect to it: after probeFirst, and then with pauses that double up to probeMost. So no request
// has to wait for an endpoint that does not answer.
const (
	probeFirst = 250 * time.Millisecond
	probeMost  = 5 * time.Second
)

// TryConnect connects to an address and closes the connection.
func TryConnect(address string) error {
	conn, err := upstream.Dial(context.Background(), address, upstream.DialTimeout)
	if err != nil {
		return err
	}
	return conn.Close()
}

// markDown records that an endpoint accepts no connection. The caller holds the lock.
func (r *Route) markDown(e *Endpoint) {
	e.down = true
	if !e.probing && !e.left {
		e.probing = true
		r.probeAfter(e, probeFirst)
	}
}

func (r *Route) probeAfter(e *Endpoint, pause time.Duration) {
	time.AfterFunc(pause, func() {
		if !r.needsProbe(e) {
			return
		}
		err := r.TryConnect(e.Address)
		r.mu.Lock()
		defer r.mu.Unlock()
		if err == nil {
			r.markUp(e)
		}
		e.probing = e.down && !e.left
		if e.probing {
			r.probeAfter(e, min(2*pause, probeMost))
		}
	})
}

// needsProbe reports whether the endpoint is still down and part of the route.
func (r *Route) needsProbe(e *Endpoint) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.probing = e.down && !e.left
	return e.probing
}

// HasOther reports whether the flight could go to another endpoint that is not down.
func (f *Flight) HasOther() bool {
	r := f.route
	r.mu.Lock()
	defer r.mu.Unlock()
	if f.Preview {
		return f.pool.isAble(f, false)
	}
	for _, p := range r.active {
		if p.isAble(f, false) {
			return true
		}
	}
	return false
}
