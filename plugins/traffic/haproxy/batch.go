package haproxy

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
	"github.com/instarhq/instar/sdk"
)

// request is one call of Apply.
type request struct {
	spec      sdk.Route
	addresses map[string]string // IP:port of its endpoints' addresses
	ctx       context.Context   // of the caller
	result    chan error
	answered  context.CancelFunc // ends the caller's wait for the lock
	detached  chan struct{}      // closed when the change continues without its callers
	detach    func()             // closes it
}

func (r *request) answer(err error) {
	if r.ctx.Err() != nil && errors.Is(err, context.Canceled) {
		err = r.ctx.Err()
	}
	r.result <- err
	r.answered()
}

// requests is the queue of calls that are not being applied yet.
type requests struct {
	mu      sync.Mutex
	waiting []*request
}

func (q *requests) add(r *request) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, r)
}

func (q *requests) take() []*request {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := q.waiting
	q.waiting = nil
	return all
}

// withdraw removes a request from the queue, and reports whether it was still there.
func (q *requests) withdraw(r *request) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i, other := range q.waiting {
		if other == r {
			q.waiting = append(q.waiting[:i:i], q.waiting[i+1:]...)
			return true
		}
	}
	return false
}

func (q *requests) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting)
}

// submit queues r and waits for its answer. The call that gets the lock applies all requests that are queued by then:
// the cost of a reload grows with the number of routes, so a thousand routes that arrive together must not cause a
// thousand reloads.
func (d *Driver) submit(ctx context.Context, r *request) error {
	turn, answered := context.WithCancel(ctx)
	defer answered()
	r.ctx, r.result, r.answered, r.detached = ctx, make(chan error, 1), answered, make(chan struct{})
	r.detach = sync.OnceFunc(func() { close(r.detached) })
	d.requests.add(r)
	t, unlock, err := d.lock(turn)
	if err != nil && d.requests.withdraw(r) {
		return err
	}
	if err == nil {
		go func() { // callers get their answers one by one, not after the last
			defer unlock()
			d.applyRequests(t, d.requests.take())
		}()
	}
	select {
	case err := <-r.result:
		return err
	case <-r.detached:
	}
	select {
	case err := <-r.result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// applyRequests applies and answers requests. Those that need no reload come first.
func (d *Driver) applyRequests(t *target, waiting []*request) {
	defer d.wakeBackground()
	tries := tries{reloads: 20, cuts: 5}
	for gathered := false; len(waiting) > 0; {
		now, later := oncePerRoute(waiting)
		if quick, slow := d.splitByReload(t, now); len(quick) > 0 {
			d.applyTogether(t, quick, &tries)
			waiting = slices.Concat(slow, later)
			continue
		}
		if !gathered {
			gathered = true
			waiting = append(waiting, d.awaitMore(len(waiting))...)
			continue
		}
		d.applyTogether(t, now, &tries)
		waiting = later
	}
}

// tries counts the failures that are still allowed while the lock is held.
type tries struct {
	reloads   int  // failed reloads, while looking for the bad route
	canReload bool // HAProxy can reload without these requests
	cuts      int  // changes that a reload by the admin has interrupted
}

// oncePerRoute returns the first request of each route, and the others, which must be checked against the result of the
// first.
func oncePerRoute(all []*request) (now, later []*request) {
	seen := make(map[string]bool, len(all))
	for _, r := range all {
		if seen[r.spec.ID] {
			later = append(later, r)
			continue
		}
		seen[r.spec.ID] = true
		now = append(now, r)
	}
	return now, later
}

// splitByReload separates requests that HAProxy can take as it is (quick) from those that need a reload (slow).
func (d *Driver) splitByReload(t *target, all []*request) (quick, slow []*request) {
	state := d.store.state()
	for _, r := range all {
		old := state.Routes[r.spec.ID]
		if old != nil && old.Spec.Listen == r.spec.Listen &&
			t.renderer.SameShape(old, layout.Place(old, r.spec, t.sizes, time.Now(), r.addresses)) {
			quick = append(quick, r)
		} else {
			slow = append(slow, r)
		}
	}
	return quick, slow
}

// Before a reload, which takes at least a tenth of a second, the driver waits until no more requests arrive. It waits
// longer when many are queued, because their reload takes longer.
const (
	batchPause           = 5 * time.Millisecond
	batchPausePerRequest = 50 * time.Microsecond // for each request in the queue
	maxBatchPauses       = 20                    // pauses
)

func (d *Driver) awaitMore(come int) []*request {
	for range maxBatchPauses {
		before := d.requests.len()
		select {
		case <-time.After(batchPause + time.Duration(come+before)*batchPausePerRequest):
		case <-d.ctx.Done():
		}
		if d.requests.len() == before {
			break
		}
	}
	return d.requests.take()
}

// applyTogether applies requests for different routes as one change. If HAProxy's reload fails without a reason, and
// succeeds without these requests, each half is tried alone, so that one bad route does not block the others.
func (d *Driver) applyTogether(t *target, all []*request, left *tries) {
	ctx, cancel := contextOfCallers(all)
	defer cancel()
	c := d.newChange(ctx, t, all)
	if len(c.requests) == 0 {
		return
	}
	err := d.applyChange(ctx, t, c)
	for _, r := range c.refused {
		r.request.answer(r.reason)
	}
	var rejection *rejectionError
	n := len(c.requests)
	switch {
	case errors.Is(err, socket.ErrCut) && left.cuts > 0 && ctx.Err() == nil:
		left.cuts--
		d.applyTogether(t, c.requests, left) // repeats it from the saved state
		return
	case n > 1 && errors.As(err, &rejection) && rejection.unclear && left.reloads > 0 &&
		(left.canReload || d.canReload(ctx, t)):
		left.reloads--
		left.canReload = true
		d.applyTogether(t, c.requests[:n/2], left)
		d.applyTogether(t, c.requests[n/2:], left)
		return
	}
	for _, r := range c.requests {
		r.answer(err)
	}
	if err != nil || n == 0 {
		return
	}
	if len(c.refused) > 0 {
		d.restore(t, c.next) // removes what was prepared for the refused requests
		return
	}
	if err := t.writeConfig(t.renderer.Render(c.next)); err != nil {
		d.logger.Warn("cannot remove old endpoints from the configuration file yet, retrying", "error", err)
	}
}

// canReload reports whether HAProxy can reload its current configuration. It cannot if the admin's part has an error.
func (d *Driver) canReload(ctx context.Context, t *target) bool {
	_, err := d.reload(ctx, t, t.renderer.Render(d.store.state()).Marker)
	return err == nil
}

// contextOfCallers returns a context that ends when all callers have given up.
func contextOfCallers(all []*request) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	var left atomic.Int64
	left.Store(int64(len(all)))
	for _, r := range all {
		stop := context.AfterFunc(r.ctx, func() {
			if left.Add(-1) == 0 {
				cancel()
			}
		})
		context.AfterFunc(ctx, func() { stop() })
	}
	return ctx, cancel
}
