package load

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"syscall"
	"time"
)

// The limits of a run.
const (
	MaxRate     = 5000             // requests per second, over all streams
	MaxDuration = 15 * time.Minute // of a run
	MaxRecords  = 2_000_000        // in a run
	maxInFlight = 2048             // open requests of each stream; more count as failures
)

// Kind is how the requests of a stream are sent.
type Kind uint8

// The kinds.
const (
	KeepAlive Kind = iota + 1 // users with one connection each and a think time
	Fresh                     // a new connection for each request
	HTTP2                     // HTTP/2 with prior knowledge, many requests on few connections
	Post                      // streamed bodies that cannot be repeated, each on a new connection
	WebSocket                 // the opening handshake of a session
	Echo                      // a message and its echo in a WebSocket session
)

var kindNames = map[Kind]string{
	KeepAlive: "keep-alive", Fresh: "fresh", HTTP2: "http2", Post: "post", WebSocket: "websocket", Echo: "echo",
}

// String returns the name of the kind in reports.
func (k Kind) String() string { return kindNames[k] }

// MarshalText implements encoding.TextMarshaler.
func (k Kind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// Exchange is a request and its response, for checks.
type Exchange struct {
	Status int
	Header http.Header
	Sent   []byte // the body of the request
	Body   []byte
}

// Stream is a constant flow of requests.
type Stream struct {
	Kind Kind    // all kinds except Echo, which WebSocket includes
	Rate float64 // requests (WebSocket: echoes) per second, over all users
	// Users is the number of connections for the requests; only for KeepAlive, HTTP2 and WebSocket. Each KeepAlive or
	// WebSocket user has its own schedule with a think time of Users/Rate.
	Users int
	Path  string
	// Body returns the body of the n-th request, for Post. KeepAlive with a body sends POST requests on idle
	// connections.
	Body func(n int) []byte
	// Pace is the time over which a body is sent. It does not count as latency.
	Pace time.Duration
	// Session is the duration of a WebSocket session. Then the user closes it and opens a new one.
	Session time.Duration
	// Check checks the content of a 2xx response. nil accepts everything.
	Check func(Exchange) error
}

// Config is the configuration of a run.
type Config struct {
	Target         string        // host:port, on the loopback interface
	Host           string        // the Host header; empty: Target
	Timeout        time.Duration // for a request; 0: 10 s
	RevisionHeader string        // the response header with the revision; empty: revisions are not checked
	Requests       int           // the maximum number of requests, over all streams; 0: until Stop
	Streams        []Stream
}

func (c *Config) check() error {
	if err := loopback(c.Target); err != nil {
		return err
	}
	total := 0.0
	for i, s := range c.Streams {
		if err := s.check(); err != nil {
			return fmt.Errorf("stream %d (%s): %w", i, s.Kind, err)
		}
		total += s.Rate
	}
	if total == 0 || total > MaxRate {
		return fmt.Errorf("%g requests per second in all: the rate must be over 0 and at most %d", total, MaxRate)
	}
	return nil
}

func (s *Stream) check() error {
	switch {
	case s.Kind < KeepAlive || s.Kind > WebSocket:
		return fmt.Errorf("no such kind of stream")
	case s.Rate <= 0:
		return fmt.Errorf("rate %g is not positive", s.Rate)
	case s.Users < 1 && (s.Kind == KeepAlive || s.Kind == HTTP2 || s.Kind == WebSocket):
		return fmt.Errorf("needs at least one user")
	case s.Kind == Post && s.Body == nil:
		return fmt.Errorf("needs a body")
	case s.Kind == WebSocket && s.Session <= 0:
		return fmt.Errorf("needs a session length")
	}
	return nil
}

// loopback returns an error unless target is an IP address of the loopback interface. Names are not allowed, because
// their address can change.
func loopback(target string) error {
	address, err := netip.ParseAddrPort(target)
	if err != nil {
		return fmt.Errorf("target %q: want IP:port on the loopback interface: %w", target, err)
	}
	if !address.Addr().IsLoopback() {
		return fmt.Errorf("target %s is not on the loopback interface; this load is for tests on one machine", target)
	}
	return nil
}

// dialer connects only to loopback addresses, also for redirects and proxies.
func dialer(timeout time.Duration) *net.Dialer {
	return &net.Dialer{Timeout: timeout, Control: func(_, address string, _ syscall.RawConn) error {
		return loopback(address)
	}}
}
