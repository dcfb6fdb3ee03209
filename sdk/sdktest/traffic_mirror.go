package sdktest

import (
	"bufio"
	"cmp"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk"
)

// mirrorText is the body of the answers of mirror. It is larger than the buffers of most proxies.
var mirrorText = strings.Repeat("All work and no play.\n", 5000)

// mirror is an endpoint that returns the target, the host and the headers of a request as headers Got-NAME.
func mirror(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	for name, values := range r.Header {
		h["Got-"+name] = values
	}
	h.Set("Got-Target", r.URL.RequestURI())
	h.Set("Got-Host", r.Host)
	h.Set("Server", "mirror")
	h.Set("Content-Type", "text/plain")
	switch r.URL.Path {
	case "/broken":
		conn, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			_, _ = io.WriteString(conn, "no HTTP\r\n\r\n")
			_ = conn.Close()
		}
		return
	case "/events":
		h.Set("Content-Type", "text/event-stream")
		_, _ = io.WriteString(w, "data: 1\n\n")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
		return
	case "/encoded":
		h.Set("Content-Encoding", "br")
	case "/busy":
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_, _ = io.WriteString(w, mirrorText)
}

// listen opens a socket for an endpoint. It is closed after the check.
func (c *trafficRun) listen() net.Listener {
	c.Helper()
	l, err := net.Listen("tcp", net.JoinHostPort(cmp.Or(c.EndpointIP, insider), "0"))
	if err != nil {
		c.Fatalf("backend: %v", err)
	}
	c.Cleanup(func() { _ = l.Close() })
	return l
}

// serveHTTP starts a server, and returns its address.
func (c *trafficRun) serveHTTP(handler http.HandlerFunc) string {
	c.Helper()
	l, server := c.listen(), &http.Server{Handler: handler, ReadHeaderTimeout: patience}
	go func() { _ = server.Serve(l) }() // ends with Close
	c.Cleanup(func() { _ = server.Close() })
	return l.Addr().String()
}

// require skips the check unless the driver has a data plane and some capabilities.
func (c *trafficRun) require(capabilities ...sdk.Capability) {
	c.Helper()
	for _, capability := range capabilities {
		if !c.has(capability) {
			c.Skipf("not run: the driver does not declare capability %q", capability)
		}
	}
	if !c.DataPlane {
		c.Skipf("not run: the fixture has no data plane")
	}
}

// filtered applies a route with filters that leads to mirror.
func (c *trafficRun) filtered(f sdk.Filters) sdk.Route {
	c.Helper()
	c.require(sdk.Route{Filters: &f}.Needs()...)
	r := next(c.route(), pool(1, 1, c.serveHTTP(mirror)))
	r.Filters = &f
	c.apply(r)
	return r
}

// The addresses from which checks connect.
const (
	insider  = "127.0.0.1"
	outsider = "127.0.0.2"
)

// connectFrom opens a connection to a route, and sends a text.
func (c *trafficRun) connectFrom(source string, r sdk.Route, text string) net.Conn {
	c.Helper()
	if source == outsider || r.Filters != nil && len(r.Filters.Allow) > 0 {
		c.needsLocal()
	}
	var dialer net.Dialer
	if !c.isRemote() {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(source)}
	}

	conn, err := dialer.DialContext(c.Context(), "tcp", r.Listen)
	if err != nil {
		c.Fatalf("connect from %s: %v", source, err)
	}
	c.atEnd(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(c.patience()))
	_, _ = io.WriteString(conn, text) // the reader finds out
	return conn
}

// reply is the answer to a request of a check.
type reply struct {
	status  int
	header  http.Header
	body    io.Reader
	c       *trafficRun
	request string
}

// ask sends a GET exactly as it is written. address is HOST/TARGET, and headers are lines.
func (c *trafficRun) ask(source string, r sdk.Route, address string, headers ...string) reply {
	c.Helper()
	host, target, _ := strings.Cut(address, "/")
	lines := append([]string{"GET /" + target + " HTTP/1.1", "Host: " + host, "Connection: close"}, headers...)
	conn := c.connectFrom(source, r, strings.Join(lines, "\r\n")+"\r\n\r\n")
	res, err := http.ReadResponse(bufio.NewReader(conn), nil) //nolint:bodyclose // the connection is closed
	if err != nil {
		c.Fatalf("GET %s: %v", address, err)
	}
	return reply{res.StatusCode, res.Header, res.Body, c, "GET " + address + " from " + source}
}

// want checks the status, and headers as NAME, VALUE.
func (r reply) want(status int, headers ...string) reply {
	r.c.Helper()
	if r.status != status {
		r.c.Fatalf("%s: status %d, want %d", r.request, r.status, status)
	}
	for i := 0; i < len(headers); i += 2 {
		got := strings.Join(r.header.Values(headers[i]), ", ")
		if got != headers[i+1] {
			r.c.Errorf("%s: %s is %q, want %q", r.request, headers[i], got, headers[i+1])
		}
	}
	return r
}

func (r reply) wantBody(want string) {
	r.c.Helper()
	got, err := io.ReadAll(r.body)
	if err != nil || string(got) != want {
		r.c.Errorf("%s: the body is %.80q (%d bytes, %v), want %.80q", r.request, got, len(got), err, want)
	}
}
