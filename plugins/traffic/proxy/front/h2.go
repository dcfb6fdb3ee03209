package front

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
	"github.com/instarhq/instar/plugins/traffic/proxy/upstream"
)

// handoff is a net.Listener that passes on connections which another listener has accepted.
type handoff struct {
	addr  net.Addr
	conns chan net.Conn
	once  sync.Once
	done  chan struct{}
}

// Accept implements net.Listener.
func (h *handoff) Accept() (net.Conn, error) {
	select {
	case c := <-h.conns:
		return c, nil
	case <-h.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (h *handoff) Close() error {
	h.once.Do(func() { close(h.done) })
	return nil
}

// Addr implements net.Listener.
func (h *handoff) Addr() net.Addr { return h.addr }

// serveH2 lets net/http serve a connection with HTTP/2.
func (l *Listener) serveH2(c net.Conn) {
	// With TLS 1.2, net/http must see the connection itself, to refuse the ciphers that HTTP/2 forbids.
	if secure, ok := c.(*tls.Conn); !ok || secure.ConnectionState().Version >= tls.VersionTLS13 {
		c = newH2Conn(c)
	}
	reserveHeap()

	l.h2once.Do(func() { l.h2, l.h2queue = l.startH2() })
	select {
	case l.h2queue.conns <- c:
		return
	case <-l.h2queue.done:
	}
	// It arrived while the listener closed: it is served, and closed after its first answer.
	late, queue := l.startH2()
	queue.conns <- c
	_ = queue.Close()
	_ = late // lives as long as the connection
}

// reserveHeap makes garbage collections rarer. net/http allocates some kilobytes for each request, and Go collects
// whenever the small heap has doubled. The reserve counts as a part of the heap. Unlike a higher GOGC, it does not
// multiply the memory of a proxy with many connections.
var reserveHeap = sync.OnceValue(func() []byte { return make([]byte, 16<<20) })

// secureKey is the key in the context of a request for whether its connection has TLS.
type secureKey struct{}

// noteTLS sets secureKey, because an h2Conn hides TLS from net/http.
func noteTLS(ctx context.Context, c net.Conn) context.Context {
	if batched, ok := c.(*h2Conn); ok {
		c = batched.Conn
	}
	_, secure := c.(*tls.Conn)
	return context.WithValue(ctx, secureKey{}, secure)
}

func (l *Listener) startH2() (*http.Server, *handoff) {
	settings := l.server.settings.Load()
	protocols := new(http.Protocols)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	h2 := &http.Server{
		Handler: &h2Handler{listener: l}, Protocols: protocols, ConnContext: noteTLS,
		MaxHeaderBytes: maxHead, IdleTimeout: settings.IdleTimeout, ReadHeaderTimeout: settings.ReadHeaderTimeout,
		HTTP2:    &http.HTTP2Config{SendPingTimeout: stallTimeout, WriteByteTimeout: stallTimeout},
		ErrorLog: l.server.logger.Named("http2").StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	queue := &handoff{addr: l.ln.Addr(), conns: make(chan net.Conn), done: make(chan struct{})}
	go func() { _ = h2.Serve(queue) }() // ends when the queue is closed, and has no other error
	return h2, queue
}

// goAwayDelay is how long idle HTTP/2 connections stay open after the listener has closed. The answer to a request in
// this time contains a GOAWAY. A GOAWAY without a request could cross one that the client cannot repeat.
const goAwayDelay = 2 * time.Second

// closeH2 closes HTTP/2 connections after goAwayDelay. Requests in flight continue.
func (l *Listener) closeH2() {
	l.h2once.Do(func() { l.h2queue = &handoff{done: make(chan struct{})} })
	_ = l.h2queue.Close()
	if l.h2 == nil {
		return
	}
	time.AfterFunc(goAwayDelay, func() {
		gone, cancel := context.WithCancel(context.Background())
		cancel()
		_ = l.h2.Shutdown(gone) // it has begun; Server.Drained waits for the connections
	})
}

// h2Handler passes requests of HTTP/2 on.
type h2Handler struct{ listener *Listener }

// ServeHTTP implements http.Handler.
func (h *h2Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s := &stream{listener: h.listener, w: w, r: r, control: http.NewResponseController(w)}
	settings := h.listener.server.settings.Load()
	s.x.init(h.listener.server, settings.ConnectPatience, nil, nil)
	s.x.http2 = isGRPC(r.Header.Get("Content-Type"))
	s.x.begin(time.Now())
	s.setEnd()
	s.peer.secure, _ = r.Context().Value(secureKey{}).(bool)
	s.peer.setAddress(r.RemoteAddr, settings, &h.listener.server.bridges)
	if err := s.convert(); err != nil {
		malformed(err).write(w)
		return
	}
	stop := context.AfterFunc(r.Context(), s.x.closeUpstream)
	defer stop()
	s.serve(settings)
}

// isGRPC reports whether a request is one of gRPC, which needs HTTP/2.
func isGRPC(contentType string) bool {
	rest, ok := strings.CutPrefix(contentType, "application/grpc")
	return ok && (rest == "" || rest[0] == '+' || rest[0] == ';')
}

// stream is one request of HTTP/2.
type stream struct {
	listener *Listener
	w        http.ResponseWriter
	r        *http.Request
	control  *http.ResponseController
	peer     peer
	req      http1.Request
	x        exchange
	pump     chan error
	readBy   time.Time
	writeBy  time.Time
	started  bool
}

// convert makes an HTTP/1.1 request of the stream, with the same checks as for HTTP/1.1 clients: net/http accepts
// targets that are not valid in a request line.
func (s *stream) convert() error {
	r := s.r
	target := []byte(r.RequestURI)
	s.req = http1.Request{Method: []byte(r.Method), Target: target, Host: []byte(r.Host), Minor: 1}
	if r.Method == http.MethodConnect {
		return &http1.Error{Status: 405, Reason: "CONNECT is not supported"}
	}
	if !http1.ValidMethod(s.req.Method) || !http1.ValidTarget(target) || !http1.ValidHost(s.req.Host) ||
		target[0] != '/' && (r.RequestURI != "*" || r.Method != http.MethodOptions) {
		return &http1.Error{Status: 400, Reason: "malformed request"}
	}
	s.req.SetPath()
	for name, values := range r.Header {
		field := []byte(name)
		for _, v := range values {
			f := http1.Field{Name: field, Value: []byte(v), Kind: http1.KindOf(field)}
			if !http1.ValidName(f.Name) || !http1.ValidValue(f.Value) {
				return &http1.Error{Status: 400, Reason: "malformed header field"}
			}
			if f.Kind == http1.KindPreview {
				s.req.Preview = f.Value
			}
			s.req.Fields = append(s.req.Fields, f)
		}
	}
	if len(r.Trailer) > 0 { // announced; net/http has taken the field away
		for name := range r.Trailer {
			s.req.Fields = append(s.req.Fields, http1.Field{Name: []byte("Trailer"), Value: []byte(name)})
		}
	}
	s.req.Length = r.ContentLength
	s.req.Chunked = r.ContentLength < 0
	s.req.Sized = r.ContentLength > 0 || r.ContentLength == 0 && r.Header.Get("Content-Length") != ""
	return nil
}

func (s *stream) serve(settings *Settings) {
	if a := s.listener.server.check(s.req.Path); a != nil {
		a.write(s.w)
		return
	}
	if settings.AccessLog != "" {
		s.x.beginEntry(&s.peer, &s.req)
		s.w = loggedWriter{s.w, &s.x}
		defer s.x.endEntry(settings.AccessLog)
	}
	ask := route.ClaimOptions{Now: s.x.began, ClientGone: s.r.Context().Done}
	if !askPreview(&ask, s.req.Preview) {
		noPreview.write(s.w)
		return
	}
	defer s.x.flight.Reset()
	var filtered *route.Route // a repeated request must not count twice
	for repeats := 0; ; repeats++ {
		rules := s.listener.rules.Load()
		r, unrouted := s.listener.find(&s.req)
		if r == nil {
			unrouted.write(s.w)
			return
		}
		options := r.Options()
		if r != filtered && !s.passesFilter(r, options) {
			return
		}
		filtered = r
		if options.MaxBody > 0 && s.req.Length > options.MaxBody {
			r.CountOwn(route.Declined)
			s.x.withPages(tooLarge).write(s.w)
			s.linger()
			return
		}
		s.x.askCookies(&ask, &s.req, options)
		empty := s.req.Length == 0
		s.x.safe = empty && isSafe(s.req.Method)
		if err := s.x.reach(r, ask, !empty); err != nil {
			if errors.Is(err, route.ErrGone) && repeats < maxRepeats {
				continue
			}
			s.x.withPages(refusal(err)).write(s.w)
			return
		}
		if s.listener.isRerouted(&s.req, rules, r, options) {
			s.x.takeBack()
			s.x.flight.Reset()
			filtered = nil
			continue
		}
		s.send(empty, options)
		err := s.receive(options)
		if err != nil && empty && repeats < maxRepeats && s.x.repeatable(err) {
			s.x.takeBack()
			ask.Now = time.Now()
			continue
		}
		s.end(err)
		return
	}
}

// passesFilter reports whether the request may go to an endpoint. Otherwise it answers the request.
func (s *stream) passesFilter(r *route.Route, options *route.Options) bool {
	refused := s.x.runFilter(r, options.Filter, &s.peer, &s.req)
	if refused == nil {
		return true
	}
	refused.write(s.w)
	if s.req.Length != 0 {
		s.linger()
	}
	return false
}

func (s *stream) send(empty bool, options *route.Options) {
	up := s.x.up
	_, _ = up.Write(s.peer.appendRequest(nil, s.x.outgoing(&s.req)))
	if empty {
		return
	}
	s.pump = make(chan error, 1)
	s.x.sending.Store(true)
	go func() {
		err := s.sendBody(up, options.MaxBody)
		s.x.sending.Store(false)
		s.pump <- err
		if err != nil && !errors.Is(err, errEndpoint) {
			s.x.closeUpstream()
		}
	}()
}

func (s *stream) sendBody(up *upstream.Conn, limit int64) error {
	buf := h2buffers.Get().(*h2buffer)
	defer h2buffers.Put(buf)
	var total int64
	for {
		// A gRPC stream may be silent for any time.
		if now := time.Now(); !s.x.http2 && s.readBy.Sub(now) < stallTimeout/2 {
			s.readBy = now.Add(stallTimeout)
			_ = s.control.SetReadDeadline(s.readBy)
		}
		n, err := s.r.Body.Read(buf[http1.ChunkRoom : len(buf)-http1.ChunkTail])
		total += int64(n)
		if limit > 0 && total > limit {
			return errTooLarge
		}
		out := buf[http1.ChunkRoom : http1.ChunkRoom+n]
		if s.req.Chunked {
			out = out[:0]
			if n > 0 {
				out = http1.Chunk(buf[:], n)
			}
			if errors.Is(err, io.EOF) {
				out = http1.AppendLastChunk(out, fieldsOf(s.r.Trailer))
			}
		}
		if len(out) > 0 {
			if _, werr := up.Write(out); werr != nil {
				return errEndpoint
			}
		}
		switch {
		case err == nil:
		case errors.Is(err, io.EOF):
			return nil
		default:
			return errClient
		}
	}
}

// h2buffer is a pooled buffer for one direction of an HTTP/2 request. It is small, because one connection may have many
// open streams.
type h2buffer [http1.ChunkRoom + 16<<10 + http1.ChunkTail]byte

var h2buffers = sync.Pool{New: func() any { return new(h2buffer) }}

func fieldsOf(h http.Header) []http1.Field {
	var fields []http1.Field
	for name, values := range h {
		for _, v := range values {
			f := http1.Field{Name: []byte(name), Value: []byte(v), Kind: http1.KindOf([]byte(name))}
			if http1.ValidName(f.Name) && http1.ValidValue(f.Value) {
				fields = append(fields, f)
			}
		}
	}
	return fields
}
