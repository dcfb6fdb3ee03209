package front

import (
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/plugins/traffic/accesslog"
	"github.com/instarhq/instar/plugins/traffic/proxy/filter"
	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
	"github.com/instarhq/instar/plugins/traffic/proxy/upstream"
)

// silence is how long an endpoint may take to answer before the proxy checks whether the client is still connected and
// the endpoint reachable.
const silence = time.Second

// maxRepeats bounds how often one request is repeated because an idle connection was closed.
const maxRepeats = 3

// exchange sends a request to an endpoint and reads the answer. A client connection has one for all its requests.
type exchange struct {
	server *Server
	flight route.Flight
	up     *upstream.Conn
	isTCP  bool          // it is a connection of a TCP route
	http2  bool          // the request needs an endpoint that speaks HTTP/2
	safe   bool          // a safe method without a body: the request may be sent twice
	cookie string        // that the answer sets; empty: none
	began  time.Time     // first byte of the request
	first  time.Time     // first byte of the answer
	headBy time.Time     // the deadline of the answer's head; zero: it has arrived
	wait   time.Duration // for the head, from the end of the request
	// reply is what the client has got so far, and isStream says that the route has counted that already.
	reply    route.Reply
	isStream bool
	// passage is nil unless the route has filters.
	passage *filter.Passage
	// entry is nil unless there is an access log.
	entry *accesslog.Entry
	// sending is true while the request's body is being sent.
	sending atomic.Bool
	// patience is how long the request waits after all endpoints have refused a connection, and until is the end of that
	// time; zero: it does not wait yet.
	patience time.Duration
	until    time.Time
	// silent is called when the endpoint has not answered for a while; may be nil.
	silent func()
	// closeClient ends the client's side; may be nil.
	closeClient func()

	mu      sync.Mutex
	open    *upstream.Conn // what abort closes
	aborted bool
}

func (x *exchange) init(s *Server, patience time.Duration, closeClient, silent func()) {
	x.server, x.patience, x.closeClient, x.silent = s, patience, closeClient, silent
	x.flight.Abort = x.abort
}

// begin prepares x for the next request.
func (x *exchange) begin(now time.Time) {
	x.began, x.first, x.headBy, x.until = now, time.Time{}, time.Time{}, time.Time{}
	x.passage = nil
	x.reply, x.isStream = route.NoReply, false
}

// abort closes both connections; see route.Flight.
func (x *exchange) abort() {
	x.closeUpstream()
	if x.closeClient != nil {
		x.closeClient()
	}
}

// closeUpstream closes the connection to the endpoint. Any goroutine may call it.
func (x *exchange) closeUpstream() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.aborted = true
	if x.open != nil {
		_ = x.open.Close()
	}
}

// attach makes up the connection of the exchange; false if the exchange was aborted.
func (x *exchange) attach(up *upstream.Conn) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.aborted {
		return false
	}
	x.up, x.open = up, up
	up.Reader.Source = x
	return true
}

// detach keeps the connection for another request, or closes it.
func (x *exchange) detach(keep bool, now time.Time) {
	up := x.up
	x.mu.Lock()
	keep = keep && !x.aborted
	x.open, x.aborted = nil, false
	x.mu.Unlock()
	x.up = nil
	if up == nil {
		return
	}
	if keep {
		up.Reader.Source = up.Socket
		x.flight.Endpoint.Idle(up.HTTP2).Put(up, now)
	} else {
		_ = up.Close()
	}
}

var errAborted = errors.New("aborted")

// lastDial is how long a dial may continue after the patience has ended.
const lastDial = 100 * time.Millisecond

// reach claims an endpoint of r that accepts a connection. If none does, it waits for one until the patience ends.
// once: the request cannot be sent twice. A client that leaves does not end a dial, because only its result shows
// whether the endpoint is to blame.
func (x *exchange) reach(r *route.Route, ask route.ClaimOptions, once bool) error {
	err := x.connect(context.Background(), r, ask, once)
	if err == nil {
		return nil
	}

	if x.patience > 0 && errors.Is(err, route.ErrUnreachable) {
		err = x.connectPatiently(r, ask, once)
	}

	switch {
	case errors.Is(err, route.ErrUnreachable):
		x.flight.GiveUp()
	case errors.Is(err, route.ErrNoPreview):
		r.CountOwn(route.Declined)
	// A client that leaves while no endpoint accepts a connection has seen a failure, too. Otherwise it was held.
	case errors.Is(err, route.ErrClientGone) && !x.flight.GiveUp():
		x.noteClientLeft(time.Now())
		r.CountOwn(x.reply)
	}
	return err
}

// connectPatiently repeats connect until the patience ends.
func (x *exchange) connectPatiently(r *route.Route, ask route.ClaimOptions, once bool) error {
	err := route.ErrUnreachable
	if x.until.IsZero() {
		x.until = time.Now().Add(x.patience)
	}
	ctx, cancel := context.WithDeadline(context.Background(), x.until.Add(lastDial))
	defer cancel()
	for errors.Is(err, route.ErrUnreachable) {
		if err = r.AwaitEndpoint(&x.flight, ask, x.until); err != nil {
			break
		}
		ask.Now = time.Now()
		err = x.connect(ctx, r, ask, once)
	}
	return err
}

// connect claims an endpoint of r that accepts a connection. It tries each endpoint once at most.
func (x *exchange) connect(ctx context.Context, r *route.Route, ask route.ClaimOptions, once bool) error {
	for {
		if err := r.Claim(&x.flight, ask); err != nil {
			if route.IsUnserved(err) {
				r.CountOwn(route.Failed)
			}
			return err
		}
		http2 := x.http2 || x.flight.HTTP2
		x.flight.HTTP2 = http2
		up := x.flight.Endpoint.Idle(http2).Get(ask.Now, once)
		if up == nil {
			var err error
			up, err = x.dial(ctx, http2)
			if err != nil {
				ask.Now = time.Now()
				if upstream.LocalFailure(err) {
					x.flight.Unreached("")
					r.CountOwn(route.Failed)
					return err
				}
				x.unreached(err)
				continue
			}
			x.flight.Reached()
		}
		if !x.attach(up) {
			_ = up.Close()
			x.finish(route.Outcome{Aborted: true, Now: time.Now()}, false)
			return errAborted
		}
		up.Begin()
		return nil
	}
}

func (x *exchange) dial(ctx context.Context, http2 bool) (*upstream.Conn, error) {
	timeout := upstream.DialTimeout
	if x.flight.HasOther() {
		timeout = upstream.BriefTimeout
	}
	if http2 {
		return upstream.DialHTTP2(ctx, x.flight.Endpoint.Address, timeout)
	}
	if x.isTCP {
		return upstream.DialStream(ctx, x.flight.Endpoint.Address, timeout)
	}
	return upstream.Dial(ctx, x.flight.Endpoint.Address, timeout)
}

// unreached releases an endpoint that accepted no connection.
func (x *exchange) unreached(err error) {
	f := &x.flight
	id, e := f.RouteID(), f.Endpoint
	if f.Unreached(err.Error()) {
		x.server.logger.Warn(
			"an instance accepts no connection; it gets requests again when it does, or when no other instance is left",
			"route", id, "instance", e.ID, "address", e.Address, "error", err)
	}
}

// await sets the deadline for the head of the answer, after the request was sent.
func (x *exchange) await(now time.Time, timeout time.Duration) {
	x.headBy, x.wait = now.Add(timeout), timeout
	x.up.ReadBy(now, min(silence, timeout))
}

// Read reads from the endpoint, for x.up.Reader.
func (x *exchange) Read(p []byte) (int, error) {
	for {
		n, err := x.up.Read(p)
		if n > 0 || err == nil || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		switch now := time.Now(); {
		case x.sending.Load(): // the time for the answer begins at the end of the request
			x.headBy = later(x.headBy, now.Add(x.wait))
			x.up.ReadUntil(now.Add(silence))
			continue
		case x.headBy.IsZero():
			x.up.ReadAlways()
		case !now.Before(x.headBy):
			return 0, err
		default:
			if x.up.Unacknowledged() && x.reportUnreachable() {
				return 0, errUnacknowledged
			}
			x.up.ReadUntil(x.headBy)
		}
		if x.silent != nil {
			x.silent()
		}
	}
}

// errUnacknowledged means that the endpoint's machine is unreachable.
var errUnacknowledged = &answerError{"its machine does not acknowledge what is sent there"}

// reportUnreachable records that the endpoint's machine is unreachable. It reports whether the request may go to
// another endpoint: there must be one, and the request must be safe, because it may have arrived.
func (x *exchange) reportUnreachable() bool {
	f := &x.flight
	if f.MarkUnreachable(errUnacknowledged.reason) {
		x.server.logger.Warn(
			"an instance is unreachable; it gets requests again when it accepts a connection, or when no other instance is left",
			"route", f.RouteID(), "instance", f.Endpoint.ID, "address", f.Endpoint.Address, "reason", errUnacknowledged.reason)
	}
	return x.safe && f.HasOther()
}

// isSafe reports whether a method is safe (RFC 9110 section 9.2.1).
func isSafe(method []byte) bool {
	return string(method) == "GET" || string(method) == "HEAD" || string(method) == "OPTIONS"
}

// later returns to, or zero if t is zero.
func later(t, to time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return to
}

// readHead reads one head of the answer, which may be an interim one, into x.up.Response.
func (x *exchange) readHead(headRequest bool) error {
	in := &x.up.Reader
	seen := 0
	for {
		if in.Buffered() > 0 {
			if err := checkBeginning(in.Bytes()); err != nil {
				if errors.Is(err, errHTTP2) {
					x.flight.LearnHTTP2()
				}
				return err
			}
			if end := http1.ResponseEnd(in.Bytes(), seen); end > 0 {
				head := in.Bytes()[:end]
				in.Discard(end)
				return x.up.Response.Parse(head, headRequest)
			}
			seen = in.Buffered()
		}
		if err := in.Fill(maxHead); err != nil {
			if seen > 0 && errors.Is(err, io.EOF) {
				return io.ErrUnexpectedEOF
			}
			return x.detectHTTP2(err)
		}
		if x.first.IsZero() {
			x.first = time.Now()
		}
	}
}

// body prepares the reading of the body that follows the head.
func (x *exchange) body() *http1.Body {
	x.headBy = time.Time{}
	res := &x.up.Response
	x.reply = replyOf(res) // now, because the body overwrites the head
	x.up.Body.ResetResponse(&x.up.Reader, res)
	return &x.up.Body
}

// detectHTTP2 returns errHTTP2 if the endpoint has closed the connection because it supports only HTTP/2, and otherwise
// err. Servers of Go do that without a SETTINGS frame.
func (x *exchange) detectHTTP2(err error) error {
	if !x.first.IsZero() || x.up.HTTP2 || x.up.Reused || !upstream.IsClosedByPeer(err) || x.wasAborted() {
		return err
	}
	if x.flight.HasAnswered() || !upstream.SupportsOnlyHTTP2(x.flight.Endpoint.Address) {
		return err
	}
	x.flight.LearnHTTP2()
	return errHTTP2
}

// repeatable reports, after the endpoint's side has failed, whether the request can be sent again.
func (x *exchange) repeatable(err error) bool {
	if errors.Is(err, errHTTP2) {
		x.first = time.Time{} // the server has not understood the request
		return !x.wasAborted()
	}
	return x.first.IsZero() && !x.wasAborted() && (errors.Is(err, errUnacknowledged) || x.up.Undelivered(err))
}

func (x *exchange) wasAborted() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.aborted
}

// takeBack releases an endpoint that has not received the request, so that the request can be sent again.
func (x *exchange) takeBack() {
	now := time.Now()
	x.detach(false, now)
	x.flight.Unreached("")
}

// finish ends the exchange with one endpoint.
func (x *exchange) finish(o route.Outcome, keep bool) {
	if !x.first.IsZero() {
		o.Latency = max(x.first.Sub(x.began), time.Microsecond)
	}
	if x.entry != nil {
		x.entry.Revision, x.entry.Instance = x.flight.Revision, x.flight.Endpoint.ID
	}
	x.detach(keep, o.Now)
	o.Reply = x.reply
	x.flight.Done(o)
}
