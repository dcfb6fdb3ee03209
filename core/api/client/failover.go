package client

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// No timeout can tell a slow request from a dead member. So the client probes /readyz while a request is open, and
// leaves a member only for one that does better. The request then fails like one whose connection has broken, and is
// sent again with the same Request-Id, which the cluster carries out once.

const (
	// probeEvery is the pause between the probes of a member that has open requests.
	probeEvery = 500 * time.Millisecond
	// A member has a head start before the others are probed. It is longer if requests would be interrupted.
	idleHeadStart = 500 * time.Millisecond
	busyHeadStart = time.Second
	// readyPatience is how long the client looks for a member with a leader, after one without has answered.
	readyPatience = time.Second
	probeTimeout  = 10 * time.Second
)

// visit is the time for which a client calls one member.
type visit struct {
	*member
	isReady atomic.Bool   // at the last probe
	left    chan struct{} // closed when its requests must go on elsewhere

	checking sync.Mutex // guards the next three
	checked  time.Time
	isBehind bool // at the last check it had no leader, and another member had one
	isLeft   bool
}

// probed is the result of a probe.
type probed struct {
	member  *member
	isReady bool
	err     error
}

// probe sends no token. Without open requests it makes the connection that the next one will use.
func (m *member) probe(ctx context.Context, isBusy bool) probed {
	transport := m.transport
	if isBusy {
		transport = m.probes
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, m.base+"/readyz", http.NoBody)
	if err != nil {
		return probed{member: m, err: err}
	}

	resp, err := transport.RoundTrip(req)
	if err != nil {
		return probed{member: m, err: m.probeError(err)}
	}
	defer func() { _ = resp.Body.Close() }()                          // only the status counts
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, maxProblem)) // so the connection can be used again
	return probed{member: m, isReady: resp.StatusCode == http.StatusOK}
}

func (m *member) probeError(err error) error {
	if refusal := m.certificateError(err); refusal != nil {
		return refusal
	}
	if errors.Is(err, context.DeadlineExceeded) { // callers must not take it for the end of their own time
		return m.dialError(errors.New("i/o timeout"))
	}
	if cause := dialCause(err); cause != nil {
		return m.dialError(cause)
	}
	return m.dialError(err)
}

// race returns the first member that is ready, else one that answers, else the error of first. It also reports whether
// first has answered.
func (r *roster) race(ctx context.Context, first *member, isBusy bool) (best probed, isFirstAlive bool) {
	others := r.others(first)
	if len(others) == 0 {
		return probed{member: first, isReady: true}, true
	}

	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	headStart := idleHeadStart
	if isBusy {
		headStart = busyHeadStart
	}
	alone, startOthers := context.WithTimeout(ctx, headStart)
	defer startOthers()

	results := make(chan probed, len(others)+1)
	go func() { results <- first.probe(ctx, isBusy) }()
	for _, m := range others {
		go func() {
			<-alone.Done()
			results <- m.probe(ctx, false)
		}()
	}

	var patience <-chan time.Time // nil until a member answers
	for range cap(results) {
		var p probed
		select {
		case p = <-results:
		case <-patience:
			return best, isFirstAlive
		}

		if p.member == first {
			isFirstAlive = p.err == nil
		}
		switch {
		case p.isReady:
			cancel() // before the others begin
			return p, isFirstAlive
		case p.err == nil && patience == nil:
			best, patience = p, time.After(readyPatience)
		case p.member == first && isFirstAlive, p.member == first && patience == nil:
			best = p
		}
		startOthers()
	}
	return best, isFirstAlive
}

// choose returns the visit for the next request. isFresh: its member has just been chosen.
func (r *roster) choose(ctx context.Context) (_ *visit, isFresh bool, _ error) {
	r.mu.Lock()
	current, last := r.current, r.last
	r.mu.Unlock()
	if current != nil {
		return current, false, nil
	}

	best, _ := r.race(ctx, last, false)
	if ctx.Err() != nil {
		return nil, false, ctx.Err()
	}
	if e, ok := core.AsError(best.err); ok {
		return nil, false, core.Errorf(e.Code, "%w; no other member can be used, either", e).WithHint("%s", e.Advice())
	}
	return r.begin(best), true, best.err
}

// begin starts a visit, unless another request has just done so.
func (r *roster) begin(p probed) *visit {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == nil {
		r.last, r.current = p.member, &visit{member: p.member, left: make(chan struct{})}
		r.current.isReady.Store(p.isReady)
	}
	return r.current
}

// doubt lets the next request choose again. Open ones go on.
func (r *roster) doubt(v *visit) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == v {
		r.current = nil
	}
}

// check ends a visit if another member does better. All its open requests call check, and share the probes.
func (r *roster) check(ctx context.Context, v *visit) {
	v.checking.Lock()
	defer v.checking.Unlock()
	if v.isLeft || time.Since(v.checked) < probeEvery {
		return
	}

	best, isAlive := r.race(ctx, v.member, true)
	if ctx.Err() != nil {
		return
	}
	v.checked = time.Now()
	v.isReady.Store(best.member == v.member && best.isReady)

	switch {
	case best.member == v.member:
		v.isBehind = false
	case isAlive && !v.isBehind: // after an election, some member is the last to hear of the leader
		v.isBehind = true
	default:
		r.doubt(v)
		r.begin(best)
		v.isLeft = true
		close(v.left)
	}
}

// watch checks a visit until ctx ends, and calls interrupt if the visit ends first.
func (r *roster) watch(ctx context.Context, v *visit, interrupt func()) {
	go func() {
		for retry.Pause(ctx, probeEvery) == nil {
			r.check(ctx, v)
			go r.learn(ctx, v, learnEvery) // a stream may outlive all voters that it has begun with
		}
	}()

	select {
	case <-v.left:
		interrupt()
	case <-ctx.Done():
	}
}

// sender sends a request to one member.
type sender func(context.Context, *Client) (*http.Response, error)

// exchange sends a request to the current member, or to another one if no connection can be made.
func (r *roster) exchange(ctx context.Context, req call, send sender) (*http.Response, error) {
	for {
		v, isFresh, err := r.choose(ctx)
		if err != nil {
			return nil, err
		}

		resp, err := r.exchangeWith(ctx, v, req, send)
		if err == nil {
			r.learn(ctx, v, maxAgeAfter(req))
			return resp, nil
		}

		if core.Retryable(err) {
			r.doubt(v)
		}
		isUnsent := errors.Is(err, ErrUnreachable) && !isHanging(err)
		if isFresh || req.file != nil || !isUnsent {
			return nil, err
		}
	}
}

// exchangeWith sends a request to the member of a visit. The end of the visit interrupts only what can go on elsewhere,
// because the member may just be slow.
func (r *roster) exchangeWith(ctx context.Context, v *visit, req call, send sender) (*http.Response, error) {
	if req.file != nil && !req.isResumed {
		return send(ctx, v.Client)
	}

	errLeft := core.Errorf(core.CodeTimeout, "%s has stopped answering, or has lost its cluster", v.address)
	ctx, cancel := context.WithCancelCause(ctx)
	watching, stopWatching := context.WithCancel(ctx)
	go r.watch(watching, v, func() { cancel(errLeft) })
	body := &watchedBody{
		end: func() {
			stopWatching()
			cancel(nil)
		},
		explain: func(err error) error {
			if errors.Is(context.Cause(ctx), errLeft) {
				return errLeft
			}
			return err
		},
	}

	resp, err := send(ctx, v.Client)
	if err != nil {
		defer body.end()
		return nil, body.explain(err)
	}
	if !req.isResumed {
		stopWatching()
	}
	body.ReadCloser, resp.Body = resp.Body, body
	return resp, nil
}

// watchedBody is the body of an answer that the end of a visit may interrupt.
type watchedBody struct {
	io.ReadCloser
	end     func()
	explain func(error) error
}

func (b *watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = b.explain(err)
	}
	return n, err
}

func (b *watchedBody) Close() error {
	defer b.end()
	return b.ReadCloser.Close()
}

// readWhole reads the body of an answer into memory, so that a connection that breaks in it leads to another attempt.
func (c *Client) readWhole(ctx context.Context, req call, resp *http.Response) (*http.Response, error) {
	data, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close() // reading has reported its errors
	if err != nil {
		return nil, c.transportError(ctx, req, err)
	}
	resp.Body = io.NopCloser(bytes.NewReader(data))
	return resp, nil
}

// RoundTrip implements http.RoundTripper for the requests of a browser, which repeats them itself.
func (r *roster) RoundTrip(in *http.Request) (*http.Response, error) {
	req := call{method: in.Method, path: in.URL.Path, file: in.Body, isResumed: true}
	return r.exchange(in.Context(), req, func(ctx context.Context, c *Client) (*http.Response, error) {
		out := in.Clone(ctx)
		out.URL.Host = c.base[len("https://"):]
		resp, err := c.http.Transport.RoundTrip(out)
		if err != nil {
			return nil, c.transportError(ctx, req, err)
		}
		return resp, nil
	})
}
