package route

import (
	"time"

	"github.com/instarhq/instar/sdk"
)

// The defaults of sdk.HoldLimits.
const (
	holdRequests = 1000
	holdTimeout  = 10 * time.Second
)

// hold is the state of a route whose new requests wait.
type hold struct {
	limits  sdk.HoldLimits
	until   time.Time
	timer   *time.Timer
	waiting map[*waiter]struct{}
	order   []*waiter // oldest first; may contain waiters that have given up
}

type waiter struct {
	flight *Flight
	ask    ClaimOptions
	result chan error // buffered: the giver never waits
}

// Hold makes claims wait until Release, at most for limits.Timeout. If the route is held already, the new limits
// replace the old ones, and the time begins again.
func (r *Route) Hold(limits sdk.HoldLimits) {
	if limits.Requests <= 0 {
		limits.Requests = holdRequests
	}
	if limits.Timeout <= 0 {
		limits.Timeout = holdTimeout
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.gone {
		return
	}
	if r.hold == nil {
		r.hold = &hold{waiting: make(map[*waiter]struct{})}
		r.closeIdle()
	} else {
		r.hold.timer.Stop()
	}
	h := r.hold
	h.limits, h.until = limits, time.Now().Add(limits.Timeout)
	h.timer = time.AfterFunc(limits.Timeout, func() { r.release(h) })
	r.waiting.wake() // requests that wait for an endpoint now wait for the release
}

// Release gives every held request an endpoint of the current pools, oldest first.
func (r *Route) Release() { r.release(nil) }

// release ends the hold. If only is not nil, it ends only that hold, and only if its time has passed.
func (r *Route) release(only *hold) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.hold
	if h == nil || only != nil && (h != only || time.Now().Before(h.until)) {
		return
	}
	r.hold = nil
	h.timer.Stop()
	now := time.Now()
	for _, w := range h.order {
		if _, ok := h.waiting[w]; !ok {
			continue
		}
		w.ask.Now = now
		if r.gone {
			w.result <- ErrGone
		} else {
			w.result <- r.assign(w.flight, w.ask)
		}
	}
}

// awaitRelease waits for the end of the hold. It is called with the lock held, and releases it.
func (r *Route) awaitRelease(f *Flight, ask ClaimOptions) error {
	h := r.hold
	if len(h.waiting) >= h.limits.Requests {
		r.mu.Unlock()
		return ErrHeld
	}
	w := &waiter{flight: f, ask: ask, result: make(chan error, 1)}
	h.waiting[w] = struct{}{}
	if len(h.order) > 2*len(h.waiting) { // drops waiters that have given up
		h.order = h.waitingInOrder()
	}
	h.order = append(h.order, w)
	limit := h.limits.Timeout
	r.mu.Unlock()

	var away <-chan struct{}
	if ask.ClientGone != nil {
		away = ask.ClientGone()
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case err := <-w.result:
		return err
	case <-timer.C:
		return r.giveUp(h, w, ErrLate)
	case <-away:
		return r.giveUp(h, w, ErrClientGone)
	}
}

func (h *hold) waitingInOrder() []*waiter {
	kept := h.order[:0]
	for _, w := range h.order {
		if _, ok := h.waiting[w]; ok {
			kept = append(kept, w)
		}
	}
	clear(h.order[len(kept):])
	return kept
}

// giveUp ends a wait. If Release has claimed an endpoint for the flight in the meantime, that result is returned
// instead of err.
func (r *Route) giveUp(h *hold, w *waiter, err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case result := <-w.result:
		return result
	default:
	}
	delete(h.waiting, w)
	return err
}

// Held returns the limits of the hold and its remaining time; zero if the route is not held.
func (r *Route) Held() (limits sdk.HoldLimits, left time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.hold == nil {
		return sdk.HoldLimits{}, 0
	}
	return r.hold.limits, max(time.Until(r.hold.until), time.Millisecond)
}
