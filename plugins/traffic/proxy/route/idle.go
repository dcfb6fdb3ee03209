package route

import (
	"sync/atomic"
	"time"
)

// While a route holds new clients, they wait for the connections to its removed endpoints. Those that a pool only keeps
// open would last until the drain deadline, so the proxy closes them.
const (
	idleAfter     = time.Second
	lookIdleEvery = 100 * time.Millisecond
)

// Turns follows who has spoken last on a long-lived connection. It is idle only if that was the endpoint, or nobody:
// otherwise the client may wait for an answer.
type Turns struct {
	answered atomic.Int64 // the time since started, or one of the following
}

const (
	asked = -1 - iota
	answering
)

var started = time.Now()

// Ask records data from the client.
func (t *Turns) Ask() { t.answered.Store(asked) }

// BeginAnswer records data from the endpoint.
func (t *Turns) BeginAnswer() { t.answered.Store(answering) }

// EndAnswer records that this data was passed on. The client may have asked again by then.
func (t *Turns) EndAnswer() { t.answered.CompareAndSwap(answering, int64(time.Since(started))) }

func (t *Turns) isIdle() bool {
	answered := time.Duration(t.answered.Load())
	return answered >= 0 && time.Since(started)-answered >= idleAfter
}

// closeIdle ends the idle connections of removed endpoints while the route holds. The caller holds the lock.
func (r *Route) closeIdle() {
	if r.hold == nil || len(r.draining) == 0 || r.looksIdle {
		return
	}

	for _, e := range r.draining {
		for f := e.flights.next; f != &e.flights; f = f.next {
			if f.longLived && f.Turns.isIdle() {
				f.Abort()
			}
		}
	}

	r.looksIdle = true
	time.AfterFunc(lookIdleEvery, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.looksIdle = false
		r.closeIdle()
	})
}
