package health

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/cleartext"
)

const (
	// bodyLimit is the part of a body that a probe reads, so that the instance can finish its response.
	bodyLimit = 64 << 10
	// answerLimit is the maximum size of a response with headers.
	answerLimit = 256 << 10
)

// Prober performs one probe; nil: it passed. The error describes the request and the response. Its text does not change
// while the cause is the same.
type Prober func(ctx context.Context) error

// ErrUnknown is the error of a probe that says nothing about the instance, for example because its driver restarts.
var ErrUnknown = errors.New("the result is unknown")

// NewProber returns the prober of a check. Every probe opens a new connection, because an old one can work on an
// instance that accepts no new ones.
func NewProber(check core.HealthCheck, subject Subject) (Prober, error) {
	if check.Type == core.CheckCommand && subject.Command != nil {
		return func(ctx context.Context) error { return subject.Command(ctx, check) }, nil
	}
	address, ok := subject.Addresses[check.Port]
	if !ok {
		return nil, fmt.Errorf("the instance has no port %q to check", check.Port)
	}
	var probe Prober
	var err error
	switch check.Type {
	case core.CheckTCP:
		probe = newTCPProber(address, check.Timeout.Std())
	case core.CheckHTTP:
		probe, err = newHTTPProber(check, address, hostsOf(check, address, subject.Routes))
	default:
		err = fmt.Errorf("health check %q is not known to this instard", check.Type)
	}
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) error {
		err := probe(ctx)
		if errors.Is(err, syscall.ECONNREFUSED) {
			return fmt.Errorf("%w: %s", err, whyRefused(ctx, check.Port, address))
		}
		return err
	}, nil
}

// whyRefused explains a refused connection. Some programs, such as those for Node.js, listen only on the IPv6 address
// of "localhost".
func whyRefused(ctx context.Context, port, address string) string {
	host, number, err := net.SplitHostPort(address)
	if err == nil && host == "127.0.0.1" {
		conn, err := (&net.Dialer{Timeout: staysOpen}).DialContext(ctx, "tcp", net.JoinHostPort("::1", number))
		if err == nil {
			_ = conn.Close() // nothing was sent
			return "the program listens on [::1] only, and must on 127.0.0.1"
		}
	}
	return "the program does not listen on port." + port
}

const (
	// staysOpen is the time for which a connection without data must stay open. Proxies such as docker's accept
	// connections first, and close them at once if no program listens behind them.
	staysOpen = 200 * time.Millisecond
	// staysOpenAfter is the same after a connection that was closed. On a busy machine the end comes later.
	staysOpenAfter = time.Second
)

// errNothingBehind means that a connection was accepted and closed at once.
var errNothingBehind = errors.New(
	"the connection was accepted and closed at once: nothing listens behind it, or only on the instance's own loopback")

// newTCPProber returns a prober that passes if the connection stays open, or if the server sends data.
func newTCPProber(address string, timeout time.Duration) Prober {
	wait := staysOpen
	return func(ctx context.Context) error {
		err := probeTCP(ctx, address, timeout, min(wait, timeout))
		wait = staysOpen
		if errors.Is(err, errNothingBehind) {
			wait = staysOpenAfter
		}
		if err != nil {
			return fmt.Errorf("connect to %s: %w", address, err)
		}
		return nil
	}
}

func probeTCP(ctx context.Context, address string, timeout, wait time.Duration) error {
	conn, err := (&net.Dialer{Timeout: timeout, KeepAlive: -1}).DialContext(ctx, "tcp", address)
	if err != nil {
		return causeOf(err, timeout)
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	if err := conn.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return err
	}
	if n, err := conn.Read(make([]byte, 1)); n == 0 && !errors.Is(err, os.ErrDeadlineExceeded) {
		return errNothingBehind
	}
	return nil
}

// hostsOf returns the values for the header Host that a check may use. Some programs answer only to the host names of
// their routes, like Django with ALLOWED_HOSTS. Others serve the path of the check only in their default host.
func hostsOf(check core.HealthCheck, address string, routes []core.RouteSpec) []string {
	if host, ok := check.Headers["Host"]; ok {
		return []string{host}
	}
	for i := range routes {
		if route := &routes[i]; route.Port == check.Port && route.Host != "" {
			return []string{address, route.ExampleHost()}
		}
	}
	return []string{address}
}

// newHTTPProber tries the hosts in their order, and keeps the first one that passes.
func newHTTPProber(check core.HealthCheck, address string, hosts []string) (Prober, error) {
	path := check.Path
	if !strings.HasPrefix(path, "/") {
		path = "/" + path
	}
	target, err := url.Parse("http://" + address + path)
	if err != nil {
		return nil, fmt.Errorf("health check path %q: %w", check.Path, err)
	}
	header := http.Header{"User-Agent": {"instar-health"}}
	for name, value := range check.Headers {
		header.Set(name, value)
	}
	timeout := check.Timeout.Std()
	var client requester
	return func(ctx context.Context) (err error) {
		var status int
		for _, host := range hosts {
			status, err = client.send(ctx,
				&http.Request{Method: http.MethodGet, URL: target, Host: host, Header: header, Close: true}, timeout)
			if err != nil {
				return fmt.Errorf("GET %s on %s: %w", path, address, causeOf(err, timeout))
			}
			if accepted(check.Status, status) {
				hosts = []string{host}
				return nil
			}
		}
		return fmt.Errorf("GET %s on %s: %d %s", path, address, status, http.StatusText(status))
	}, nil
}

// requester speaks HTTP/1.1 on its own connection. The client of net/http would need three times the CPU time, because
// of connection pools that a probe must not use.
type requester struct {
	http2 bool // detected by the first probe, as traffic drivers detect it by the first request
}

func (r *requester) send(ctx context.Context, req *http.Request, timeout time.Duration) (int, error) {
	if r.http2 {
		return roundTripHTTP2(ctx, req, timeout)
	}
	status, err := roundTrip(ctx, req, timeout)
	if err == nil || !cleartext.MayNeedHTTP2(err) {
		return status, err
	}
	status, second := roundTripHTTP2(ctx, req, timeout)
	r.http2 = second == nil || errors.Is(err, errHTTP2)
	if r.http2 {
		return status, second
	}
	return 0, err
}

func roundTrip(ctx context.Context, req *http.Request, timeout time.Duration) (int, error) {
	deadline := time.Now().Add(timeout)
	conn, err := (&net.Dialer{Deadline: deadline, KeepAlive: -1}).DialContext(ctx, "tcp", req.URL.Host)
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(deadline); err != nil {
		return 0, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	if err := req.Write(conn); err != nil {
		return 0, err
	}
	answer := bufio.NewReaderSize(io.LimitReader(conn, answerLimit), 1024)
	if beginning, err := answer.Peek(4); err == nil && beginning[0] == 0 && beginning[3] == settingsFrame {
		return 0, errHTTP2
	}
	for {
		line, _ := answer.Peek(len("HTTP/1.1 200")) // ReadResponse returns the error again
		line = bytes.Clone(line)
		resp, err := http.ReadResponse(answer, req)
		if err != nil && strings.HasPrefix(err.Error(), "too many transfer encodings") {
			// Many frameworks send "chunked" twice. Traffic drivers accept it, net/http does not.
			return strconv.Atoi(string(line[len(line)-3:]))
		}
		if err != nil {
			return 0, err
		}
		_, err = io.CopyN(io.Discard, resp.Body, bodyLimit)
		_ = resp.Body.Close() // the connection is not used any more
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, fmt.Errorf("read the answer: %w", err)
		}
		if resp.StatusCode >= 200 || resp.StatusCode == http.StatusSwitchingProtocols {
			return resp.StatusCode, nil // otherwise it is an interim response
		}
	}
}

// settingsFrame is the type of the first frame of an HTTP/2 server (RFC 9113 section 3.4).
const settingsFrame = 4

// errHTTP2 means that the server speaks only HTTP/2.
var errHTTP2 = errors.New("it speaks HTTP/2 only")

// roundTripHTTP2 is roundTrip for such a server.
func roundTripHTTP2(ctx context.Context, req *http.Request, timeout time.Duration) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	transport := &http.Transport{Protocols: protocols, DisableCompression: true, MaxResponseHeaderBytes: answerLimit}
	defer transport.CloseIdleConnections()
	resp, err := transport.RoundTrip(req.WithContext(ctx))
	if err != nil {
		return 0, err
	}
	defer func() { _ = resp.Body.Close() }()
	if _, err = io.CopyN(io.Discard, resp.Body, bodyLimit); err != nil && !errors.Is(err, io.EOF) {
		return 0, fmt.Errorf("read the answer: %w", err)
	}
	return resp.StatusCode, nil
}

func accepted(want []int, status int) bool {
	if len(want) == 0 {
		return status >= 200 && status <= 399
	}
	return slices.Contains(want, status)
}

// causeOf returns the cause of a network error. It is a dialError if there was no connection.
func causeOf(err error, timeout time.Duration) error {
	op, ok := errors.AsType[*net.OpError](err)
	if ok && op.Op == "dial" {
		return dialError{withoutPort(err, timeout)}
	}
	return withoutPort(err, timeout)
}

// withoutPort removes the local port, which changes with every probe, from a network error.
func withoutPort(err error, timeout time.Duration) error {
	var netErr net.Error
	if errors.Is(err, os.ErrDeadlineExceeded) || (errors.As(err, &netErr) && netErr.Timeout()) {
		return fmt.Errorf("no answer within %s", timeout)
	}
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		return errors.New("the connection was closed before an answer came")
	}
	var errno syscall.Errno
	if errors.As(err, &errno) {
		return errno
	}
	var op *net.OpError
	if errors.As(err, &op) {
		return op.Err
	}
	return err
}
