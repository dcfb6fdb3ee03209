package front

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
)

// conn serves HTTP/1.1 on the connection of one client.
type conn struct {
	listener *Listener
	client   *client
	nc       net.Conn // client, or TLS over it
	peer     peer
	settings *Settings

	in       http1.Reader
	req      http1.Request
	reqBody  http1.Body
	taken    bool // some of the body was taken from the connection
	x        exchange
	watching chan struct{} // closed when the watcher has ended; nil: none
	left     chan struct{} // closed when the client disconnects
	goneAt   time.Time     // when that was, for use after the watcher has ended; zero: it has not
	readBy   time.Time     // the read deadline in force
	write    deadline
	served   int // requests so far; negative after an empty line

	attempt     attempt
	clientGone  func() <-chan struct{}
	headRequest bool // a copy: the request's bytes may be overwritten when its answer arrives
}

func newConn(l *Listener, c *client, nc net.Conn) *conn {
	_, secure := nc.(*tls.Conn)
	h := &conn{listener: l, client: c, nc: nc, settings: l.server.settings.Load()}
	h.peer.secure = secure
	h.peer.setAddress(c.RemoteAddr().String(), h.settings, &l.server.bridges)
	h.in = http1.NewReader(nc, make([]byte, headBuffer))
	// Not nc: TLS would send a close alert first, and an abort must not wait.
	h.x.init(l.server, h.settings.ConnectPatience, func() { _ = c.Close() }, h.watch)
	h.attempt.conn = h
	h.clientGone = h.watchHeld
	return h
}

// serve reads and answers requests until the connection ends.
func (c *conn) serve() {
	for {
		head, err := c.readHead()
		if err != nil {
			c.refuseHead(err)
			break
		}
		if head == nil { // HTTP/2 without TLS, by prior knowledge
			c.client.idle.Store(false)
			c.listener.serveH2(&replay{Conn: c.nc, ahead: bytes.Clone(c.in.Bytes())})
			return
		}
		c.x.begin(time.Now())
		if err := c.req.Parse(head); err != nil {
			c.refuseHead(err)
			break
		}
		c.in.Discard(len(head))
		if !c.serveRequest() {
			break
		}
		c.served++
	}
	_ = c.nc.Close()
}

// preface is the beginning of every HTTP/2 connection (RFC 9113 section 3.4).
var preface = []byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")

// readHead waits for the next request and returns its head, not yet consumed; nil for HTTP/2.
func (c *conn) readHead() ([]byte, error) {
	seen := 0
	if c.in.Buffered() == 0 {
		if err := c.awaitRequest(); err != nil {
			return nil, err
		}
	}
	var headBy time.Time
	for {
		buf := c.in.Bytes()
		// One empty line before a request is tolerated (RFC 9112 section 2.2).
		if seen == 0 && len(buf) >= 2 && buf[0] == '\r' && buf[1] == '\n' && c.served > 0 {
			c.in.Discard(2)
			c.served = -c.served // not a second one
			if c.in.Buffered() == 0 {
				if err := c.awaitRequest(); err != nil {
					return nil, err
				}
			}
			continue
		}
		if end := http1.HeadEnd(buf, seen); end > 0 {
			if c.served <= 0 && bytes.HasPrefix(buf, preface[:18]) && !c.peer.secure {
				return nil, nil
			}
			c.served = max(c.served, -c.served)
			return buf[:end], nil
		}
		if http1.BareLF(buf, seen) {
			return nil, &http1.Error{Status: 400, Reason: "a line does not end in CR LF"}
		}
		seen = len(buf)
		if headBy.IsZero() {
			headBy = time.Now().Add(c.settings.ReadHeaderTimeout)
			c.setReadBy(headBy)
		}
		if err := c.in.Fill(maxHead); err != nil {
			return nil, err
		}
	}
}

// awaitRequest waits, idle, for the first bytes of a request.
func (c *conn) awaitRequest() error {
	now := time.Now()
	timeout := c.settings.IdleTimeout
	if c.served == 0 {
		timeout = c.settings.ReadHeaderTimeout
	}
	// Setting a deadline is expensive, so the current one is kept if it is right within a second.
	if until := now.Add(timeout); c.readBy.Before(until) || c.readBy.After(until.Add(time.Second)) {
		c.setReadBy(until.Add(time.Second))
	}
	c.in.Shrink(headBuffer)
	c.client.idle.Store(true)
	err := c.in.Fill(maxHead)
	c.client.idle.Store(false)
	if err != nil {
		return errQuiet
	}
	return nil
}

// errQuiet means that the connection ended without a request, so there is no answer.
var errQuiet = errors.New("no request")

func (c *conn) setReadBy(t time.Time) {
	c.readBy = t
	_ = c.nc.SetReadDeadline(t)
}

// refuseHead answers a request whose head cannot be accepted; the connection ends.
func (c *conn) refuseHead(err error) {
	var timeout net.Error
	switch {
	case errors.Is(err, errQuiet), errors.Is(err, io.EOF), errors.Is(err, net.ErrClosed):
		return
	case errors.As(err, &timeout) && timeout.Timeout():
		c.reply(slowRequest, true)
	case errors.Is(err, http1.ErrBufferFull):
		c.reply(malformed(http1.ErrTooLarge), true)
	default:
		var syntax *http1.Error
		if !errors.As(err, &syntax) {
			return // the connection broke
		}
		c.reply(malformed(err), true)
	}
	c.linger()
}

// reply sends an answer of the proxy itself.
func (c *conn) reply(a response, end bool) bool {
	status, size := a.summary()
	c.x.noteStatus(status)
	c.x.noteBytes(size)
	c.write.push(c.nc, time.Now())
	_, err := c.nc.Write(a.append(nil, c.headRequest, end))
	return err == nil
}

// linger closes the sending side and discards the rest of the request. Many clients read the answer only after they
// have sent the whole request, and closing a connection with unread input would reset it, so that the answer is lost.
func (c *conn) linger() {
	if half, ok := c.nc.(interface{ CloseWrite() error }); !ok || half.CloseWrite() != nil {
		return
	}
	raw := c.client.TCPConn
	c.in.Source = raw // without TLS: discarded data need not be decrypted
	for now, end := time.Now(), time.Now().Add(lingerTime); now.Before(end); now = time.Now() {
		_ = raw.SetReadDeadline(now.Add(lingerPause))
		c.in.Discard(c.in.Buffered())
		if c.in.Fill(maxHead) != nil {
			return
		}
	}
}

// refuse answers a request that is not sent to an endpoint, or whose endpoint failed before its answer began. It
// reports whether the connection can be used for another request.
func (c *conn) refuse(a response) bool {
	rest := c.req.Length
	if c.taken { // part of the body was read, so the rest may not have arrived yet
		rest = 0
		if !c.reqBody.Done() {
			rest = -1
		}
	}
	if rest >= 0 && rest <= int64(c.in.Buffered()) {
		c.in.Discard(int(rest))
		end := c.req.Close || c.listener.ending()
		return c.reply(a, end) && !end
	}
	if c.reply(a, true) {
		c.linger()
	}
	return false
}

// serveRequest passes one request on. It reports whether the connection can be used for another one.
func (c *conn) serveRequest() bool {
	c.reqBody.Reset(&c.in, c.req.Length, c.req.Chunked)
	c.taken, c.headRequest = false, string(c.req.Method) == "HEAD"
	if a := c.listener.server.check(c.req.Path); a != nil {
		return c.refuse(a)
	}
	if c.settings.AccessLog != "" {
		c.x.beginEntry(&c.peer, &c.req)
		defer c.x.endEntry(c.settings.AccessLog)
	}
	return c.dispatch()
}

// dispatch gives the request to its route.
func (c *conn) dispatch() bool {
	rules := c.listener.rules.Load()
	r, unrouted := c.listener.find(&c.req)
	if r == nil {
		return c.refuse(unrouted)
	}
	ask := route.ClaimOptions{Now: c.x.began, ClientGone: c.clientGone}
	if !askPreview(&ask, c.req.Preview) {
		r.CountOwn(route.Declined)
		return c.refuse(noPreview)
	}
	defer c.x.flight.Reset()
	return c.pass(rules, r, ask)
}

// pass sends the request to an endpoint and returns its answer to the client. It tries another endpoint if the first
// one has certainly not received the request.
func (c *conn) pass(rules *Rules, r *route.Route, ask route.ClaimOptions) bool {
	options := r.Options()
	refused := c.x.runFilter(r, options.Filter, &c.peer, &c.req)
	if refused != nil {
		return c.refuse(refused)
	}
	if options.MaxBody > 0 && c.req.Length > options.MaxBody {
		r.CountOwn(route.Declined)
		return c.refuse(c.x.withPages(tooLarge))
	}
	c.x.askCookies(&ask, &c.req, options)
	p := &c.attempt
	whole := !c.req.Chunked && int64(c.in.Buffered()) >= c.req.Length
	c.x.safe = c.req.Length == 0 && isSafe(c.req.Method)
	for repeats := 0; ; repeats++ {
		err := c.x.reach(r, ask, !whole)
		if c.unwatch() { // the client has disconnected while the request was held
			if err == nil {
				c.x.finish(route.Outcome{Aborted: true, Now: time.Now()}, false)
			}
			return false
		}
		if err != nil {
			if errors.Is(err, errAborted) {
				return false
			}
			// The route may have been replaced since the look-up.
			next, _ := c.listener.find(&c.req)
			if errors.Is(err, route.ErrGone) && next != nil && next != r {
				return c.pass(rules, next, ask)
			}
			return c.refuse(c.x.withPages(refusal(err)))
		}
		if repeats == 0 && c.listener.isRerouted(&c.req, rules, r, options) {
			c.x.takeBack()
			c.x.flight.Reset()
			return c.dispatch()
		}
		p.begin(options)
		if whole {
			p.sendWhole()
		} else {
			p.sendStream()
		}
		if err = p.receive(); err == nil {
			return p.keep
		}
		if whole && repeats < maxRepeats && c.x.repeatable(err) && !c.unwatch() {
			c.x.takeBack()
			ask.Now = time.Now()
			continue
		}
		return p.fail(err)
	}
}

// buffer is a pooled buffer for heads and parts of bodies. A body of 64 KiB fits together with its head.
type buffer [http1.ChunkRoom + 68<<10 + http1.ChunkTail]byte

var buffers = sync.Pool{New: func() any { return new(buffer) }}

// replay is a connection whose first bytes have been read already; Read returns them again.
type replay struct {
	net.Conn
	ahead []byte
}

// Read implements net.Conn.
func (r *replay) Read(p []byte) (int, error) {
	if len(r.ahead) > 0 {
		n := copy(p, r.ahead)
		r.ahead = r.ahead[n:]
		return n, nil
	}
	return r.Conn.Read(p)
}
