package server

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
	"uuid"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
)

// Forwarding lets every node of a cluster answer all requests: it forwards writes to the leader, and waits for the
// leader's position in the log if a read requires that.
type Forwarding struct {
	Node   string
	Leader func() string // the leader's name; empty: not known
	// Send sends a request to another node. The URL has path and query only, and the context has the caller.
	Send func(node string, r *http.Request) (*http.Response, error)
	// Seq returns the newest record in this node's view. Applied returns when the view has a record.
	Seq     func() uint64
	Applied func(ctx context.Context, seq uint64) error
	// Current returns when this node's view has everything that any node had committed at the time of the call.
	Current func(ctx context.Context) error
	// Heard returns when this node last had a leader; zero: not since it was started.
	Heard func() time.Time
	// Explain returns an error with the reason why there is no leader, and advice.
	Explain func(ctx context.Context) error
	// Describe returns a node with its version.
	Describe func(node string) core.Node

	noLeader noLeader
}

const (
	// retryPause is the time between two attempts to reach the leader.
	retryPause = 50 * time.Millisecond
	// ownWriteTimeout is the time for which a node waits until its view has a write that the leader has answered.
	ownWriteTimeout = 5 * time.Second
	// seqHeader has the leader's newest record, for the member that has forwarded the request.
	seqHeader = "Instar-Seq"
	// maxAnswer is the maximum size of the response to a write, in bytes.
	maxAnswer = 64 << 20
	// hintRepeat is the hint of errors after which it is not known whether a write was executed.
	hintRepeat = "repeat it with the same Request-Id: it happens at most once"
)

// Handler wraps the handlers of an API. The operation of a request says where it runs.
func (f *Forwarding) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch place := route.RequestOf(r.Context()).Operation.Runs; {
		case place == route.OnLeader && r.Method == http.MethodGet && f.Leader() != "":
			r.Body = http.NoBody
			f.write(w, r, next)
		case r.Method == http.MethodGet || r.Method == http.MethodHead:
			f.read(w, r, next)
		case place == route.OnReceiver:
			next.ServeHTTP(w, r)
		default:
			f.write(w, r, next)
		}
	})
}

// LeaderOnly wraps the handlers for requests that another node has forwarded. They are not forwarded again.
func (f *Forwarding) LeaderOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f.Leader() != f.Node {
			writeError(w, core.Errorf(core.CodeNotLeader, "node %q is not the leader", f.Node))
			return
		}
		out := newBufferedAnswer()
		next.ServeHTTP(out, r)
		out.header.Set(seqHeader, strconv.FormatUint(f.Seq(), 10))
		out.writeTo(w)
	})
}

// read answers from the local replica. With ?consistent=true it first waits until the replica has everything that was
// committed before the request.
func (f *Forwarding) read(w http.ResponseWriter, r *http.Request, next http.Handler) {
	query := r.URL.Query()
	if !query.Has("consistent") {
		f.readLocally(w, r, next)
		return
	}
	consistent, err := strconv.ParseBool(query.Get("consistent"))
	if err != nil {
		writeError(w, core.Errorf(core.CodeInvalid, "%q is not a valid value of consistent (example: consistent=true)",
			query.Get("consistent")))
		return
	}
	if consistent {
		ctx, cancel := context.WithTimeout(r.Context(), f.leaderTimeout())
		err := f.Current(ctx)
		cancel()
		if err != nil {
			if f.Leader() == "" {
				err = f.explainNoLeader(r.Context())
			}
			writeError(w, core.Errorf(core.CodeUnavailable, "a consistent read needs the leader: %w", err).
				WithHint("without consistent=true the local replica answers"))
			return
		}
	}
	query.Del("consistent")
	r = r.Clone(r.Context())
	r.URL.RawQuery = query.Encode()
	next.ServeHTTP(w, r)
}

// write has the leader answer, and retries until there is one. A request without an id gets one, so that it can be sent
// again after the connection has broken, and is executed once.
func (f *Forwarding) write(w http.ResponseWriter, r *http.Request, next http.Handler) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		writeError(w, core.Errorf(core.CodeTooLarge, "the request's body: %w", err))
		return
	}
	r = r.Clone(r.Context())
	if r.Header.Get("Request-Id") == "" {
		r.Header.Set("Request-Id", uuid.New().String())
	}
	ctx, cancel := context.WithTimeout(r.Context(), f.leaderTimeout())
	defer cancel()
	last := f.errNoLeader()
	for {
		r.Body = io.NopCloser(bytes.NewReader(body))
		answer, err := f.sendToLeader(r, next)
		if err == nil {
			f.awaitOwnWrite(r.Context(), answer) // a slow write has outlasted ctx
			answer.writeTo(w)
			return
		}
		if core.CodeOf(err) != core.CodeNotLeader || core.CodeOf(last) == core.CodeNotLeader {
			last = err
		}
		if !core.Retryable(err) {
			break
		}
		pause := time.NewTimer(retryPause)
		select {
		case <-pause.C:
			continue
		case <-ctx.Done():
			pause.Stop()
		}
		break
	}
	if core.CodeOf(last) == core.CodeNotLeader && f.Leader() == "" {
		last = f.explainNoLeader(r.Context())
	}
	writeError(w, last)
}

// awaitOwnWrite waits until this node's view has a write, so that the client can read it here.
func (f *Forwarding) awaitOwnWrite(ctx context.Context, answer *bufferedAnswer) {
	seq, err := strconv.ParseUint(answer.header.Get(seqHeader), 10, 64)
	answer.header.Del(seqHeader)
	if err != nil || answer.status >= http.StatusBadRequest {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, ownWriteTimeout)
	defer cancel()
	_ = f.Applied(ctx, seq) // the write is committed in any case
}

// sendToLeader sends a request to the current leader, which may be this node. An error means that there is no response.
func (f *Forwarding) sendToLeader(r *http.Request, next http.Handler) (*bufferedAnswer, error) {
	leader := f.Leader()
	if leader == "" {
		return nil, f.errNoLeader()
	}
	ctx, cancel := f.whileLeading(r.Context(), leader)
	defer cancel()
	r = r.WithContext(ctx)
	var out *bufferedAnswer
	if leader == f.Node {
		out = newBufferedAnswer()
		next.ServeHTTP(out, r)
		// A check that was interrupted may have blamed the request. Nobody would repeat it after such an answer.
		if out.blamesRequest() && errors.Is(context.Cause(ctx), errDeposed) {
			return nil, errUnanswered(leader)
		}
	} else {
		resp, err := f.Send(leader, r)
		if err != nil {
			if errors.Is(context.Cause(ctx), errDeposed) {
				return nil, errUnanswered(leader)
			}
			if r.Context().Err() != nil {
				return nil, core.Errorf(core.CodeTimeout, "the request ended before the leader %q answered: %w",
					leader, r.Context().Err()).
					WithHint("%s", hintRepeat)
			}
			return nil, core.Errorf(core.CodeTimeout, "the leader %q: %w", leader, err).WithHint("%s", hintRepeat)
		}
		defer func() { _ = resp.Body.Close() }() // it has been read
		data, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
		if err != nil {
			return nil, core.Errorf(core.CodeTimeout, "the answer of the leader %q is incomplete: %w", leader, err)
		}
		out = &bufferedAnswer{status: resp.StatusCode, header: resp.Header, body: data}
		if err := f.checkLeaderKnows(leader, r, out); err != nil {
			return nil, err
		}
	}
	if out.isNotLeader() {
		return nil, core.Errorf(core.CodeNotLeader, "node %q is no longer the leader", leader)
	}
	return out, nil
}

const (
	// electionTimeout is the time for which requests wait for a leader: a few elections. It starts when there was last a
	// leader, so a client that repeats a refused request has its answer within ten seconds.
	electionTimeout = 5 * time.Second
	// minWait is the minimum time for which each request waits, because an election may be about to end.
	minWait = 100 * time.Millisecond
	// deposedTimeout is the time for which a request waits for the answer of a node that is no longer the leader.
	deposedTimeout = 2 * time.Second
	// explanationAge is the time for which the result of Explain is used.
	explanationAge = 5 * time.Second
	explainTimeout = 2 * time.Second
)

// noLeader is what Forwarding remembers for requests without a leader.
type noLeader struct {
	once  sync.Once
	since time.Time // the first request of this node

	mu          sync.Mutex
	explanation error
	explained   time.Time
}

// leaderTimeout returns how long a request may wait for a leader.
func (f *Forwarding) leaderTimeout() time.Duration {
	f.noLeader.once.Do(func() { f.noLeader.since = time.Now() })
	if f.Leader() != "" {
		return electionTimeout
	}
	last := f.Heard()
	if last.Before(f.noLeader.since) {
		last = f.noLeader.since
	}
	return max(minWait, time.Until(last.Add(electionTimeout)))
}

func (f *Forwarding) errNoLeader() error {
	return core.Errorf(core.CodeNotLeader, "node %q knows no leader: too few voters reach each other", f.Node).
		WithHint("%s; the request may be repeated", core.Command("cluster status"))
}

// explainNoLeader returns an error with the reason why there is no leader, and advice.
func (f *Forwarding) explainNoLeader(ctx context.Context) error {
	f.noLeader.mu.Lock()
	defer f.noLeader.mu.Unlock()
	if f.noLeader.explanation == nil || time.Since(f.noLeader.explained) > explanationAge {
		ctx, cancel := context.WithTimeout(ctx, explainTimeout)
		defer cancel()
		f.noLeader.explanation, f.noLeader.explained = f.Explain(ctx), time.Now()
	}
	return f.noLeader.explanation
}

// errDeposed is a cancellation, so a handler that returns it as the cause of its context reports an unknown outcome.
var errDeposed = fmt.Errorf("the node is no longer the leader: %w", context.Canceled)

// errUnanswered is the outcome of a request that has ended with errDeposed.
func errUnanswered(leader string) error {
	return core.Errorf(core.CodeTimeout, "node %q was the leader when it got the request, and has not answered", leader).
		WithHint("it is not known whether it was executed: %s", hintRepeat)
}

// whileLeading returns a context that ends soon after a node has lost the leadership. Such a node cannot commit the
// request, and may never answer.
func (f *Forwarding) whileLeading(ctx context.Context, leader string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		tick := time.NewTicker(deposedTimeout / 8)
		defer tick.Stop()
		led := time.Now()
		for {
			select {
			case <-ctx.Done():
				return
			case now := <-tick.C:
				if f.Leader() == leader {
					led = now
				} else if now.Sub(led) > deposedTimeout {
					cancel(errDeposed)
					return
				}
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// bufferedAnswer is an answer that is complete before it is sent to the client. It is an http.ResponseWriter.
type bufferedAnswer struct {
	status  int
	written bool // the status
	header  http.Header
	body    []byte
}

func newBufferedAnswer() *bufferedAnswer {
	return &bufferedAnswer{status: http.StatusOK, header: http.Header{}}
}

// Header implements http.ResponseWriter.
func (a *bufferedAnswer) Header() http.Header { return a.header }

// WriteHeader implements http.ResponseWriter.
func (a *bufferedAnswer) WriteHeader(status int) {
	if !a.written {
		a.status, a.written = status, true
	}
}

// Write implements http.ResponseWriter.
func (a *bufferedAnswer) Write(data []byte) (int, error) {
	a.written = true
	a.body = append(a.body, data...)
	return len(data), nil
}

func (a *bufferedAnswer) writeTo(w http.ResponseWriter) {
	for name, values := range a.header {
		if name != "Connection" && name != "Transfer-Encoding" {
			w.Header()[name] = values
		}
	}
	w.WriteHeader(a.status)
	_, _ = w.Write(a.body) // fails only if the client has disconnected
}

// isNotLeader reports whether the answer is the refusal of a node that is not the leader. A node that was the leader,
// and starts again, does not have the path for forwarded requests yet.
func (a *bufferedAnswer) isNotLeader() bool {
	if !strings.Contains(a.header.Get("Content-Type"), "json") {
		return a.status == http.StatusNotFound
	}
	if a.status != http.StatusServiceUnavailable {
		return false
	}
	var p Problem
	return json.Unmarshal(a.body, &p) == nil && p.Code == core.CodeNotLeader
}

func (a *bufferedAnswer) blamesRequest() bool {
	return a.status >= http.StatusBadRequest && a.status < http.StatusInternalServerError
}
