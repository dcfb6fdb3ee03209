package health_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/health"
	"github.com/instarhq/instar/e2e/lib/need"
)

func serve(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func at(address string) health.Subject {
	return health.Subject{Addresses: map[string]string{"http": address}}
}

// raw serves one fixed response, and then closes the connection or waits.
func raw(t *testing.T, answer string, wait bool) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			buf := make([]byte, 4096)
			_, _ = conn.Read(buf)
			_, _ = fmt.Fprint(conn, answer)
			if wait {
				_, _ = conn.Read(buf)
			}
			_ = conn.Close()
		}
	}()
	return l.Addr().String()
}

// speaker sends a text to every client and closes the connection.
func speaker(t *testing.T, greeting string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = fmt.Fprint(conn, greeting)
			_ = conn.Close()
		}
	}()
	return l.Addr().String()
}

// http2Only serves HTTP/2. It answers other requests with the first frame of HTTP/2 servers.
func http2Only(t *testing.T, handler http.HandlerFunc) string {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	server := httptest.NewUnstartedServer(handler)
	server.Config.Protocols = protocols
	server.Start()
	t.Cleanup(server.Close)
	inner := server.Listener.Addr().String()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go refuseHTTP1(conn, inner)
		}
	}()
	return l.Addr().String()
}

// refuseHTTP1 accepts only clients that speak HTTP/2.
func refuseHTTP1(conn net.Conn, to string) {
	defer func() { _ = conn.Close() }()
	preface := make([]byte, 24)
	if _, err := io.ReadFull(conn, preface); err != nil || !strings.HasPrefix(string(preface), "PRI * HTTP/2.0") {
		_, _ = conn.Write([]byte{0, 0, 0, 4, 0, 0, 0, 0, 0})
		_, _ = io.Copy(io.Discard, conn)
		return
	}
	server, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	defer func() { _ = server.Close() }()
	_, _ = server.Write(preface)
	go func() { _, _ = io.Copy(server, conn) }()
	_, _ = io.Copy(conn, server)
}

func TestProbes(t *testing.T) {
	status := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/healthz" || r.URL.RawQuery != "deep=1" || r.Header.Get("User-Agent") == "" {
				code = http.StatusTeapot
			}
			w.WriteHeader(code)
		}
	}
	slow := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
	tests := []struct {
		name    string
		typ     core.CheckType
		address string
		status  []int
		want    string // in the error; empty: passes
	}{
		{"200", core.CheckHTTP, serve(t, status(200)), nil, ""},
		{"302 is an answer", core.CheckHTTP, serve(t, status(302)), nil, ""},
		{"503", core.CheckHTTP, serve(t, status(503)), nil, ": 503 Service Unavailable"},
		{"accepted 503", core.CheckHTTP, serve(t, status(503)), []int{503}, ""},
		{"200 not accepted", core.CheckHTTP, serve(t, status(200)), []int{204}, ": 200 OK"},
		{"timeout", core.CheckHTTP, serve(t, slow), nil, "no answer within 200ms"},
		{
			"refused", core.CheckHTTP, need.ClosedPort(t), nil, ": connection refused: the program does not listen on port.http",
		},
		{"closed", core.CheckHTTP, raw(t, "", false), nil, "closed before an answer came"},
		{
			"interim answers", core.CheckHTTP,
			raw(t, "HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n", true), nil, "",
		},
		{
			"chunked twice", core.CheckHTTP,
			raw(t, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", false), nil,
			"",
		},
		{
			"chunked twice with 503", core.CheckHTTP,
			raw(t, "HTTP/1.1 503 No\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", false), nil,
			": 503",
		},
		{
			"endless headers", core.CheckHTTP, raw(t, "HTTP/1.1 200 OK\r\nX: "+strings.Repeat("x", 1<<20), true), nil,
			"closed before",
		},
		{"no HTTP", core.CheckHTTP, raw(t, "SSH-2.0-OpenSSH\r\n\r\n", true), nil, "malformed HTTP"},
		{"HTTP/2 only", core.CheckHTTP, http2Only(t, status(200)), nil, ""},
		{"503 in HTTP/2", core.CheckHTTP, http2Only(t, status(503)), nil, ": 503 Service Unavailable"},
		{"timeout in HTTP/2", core.CheckHTTP, http2Only(t, slow), nil, "no answer within 200ms"},
		{"tcp, the server waits", core.CheckTCP, raw(t, "", true), nil, ""},
		{"tcp, the server speaks first", core.CheckTCP, speaker(t, "220 ready\r\n"), nil, ""},
		{"tcp, closed at once", core.CheckTCP, speaker(t, ""), nil, "closed at once"},
		{"tcp refused", core.CheckTCP, need.ClosedPort(t), nil, "connection refused"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			timeout := time.Minute
			if strings.Contains(tt.want, "no answer within") {
				timeout = 200 * time.Millisecond
			}
			probe, err := health.NewProber(core.HealthCheck{
				Type: tt.typ, Port: "http", Path: "/healthz?deep=1", Status: tt.status, Timeout: core.Duration(timeout),
			}, at(tt.address))
			if err != nil {
				t.Fatal(err)
			}
			first, second := probe(t.Context()), probe(t.Context())
			if tt.want == "" {
				if first != nil {
					t.Fatal(first)
				}
				return
			}
			if first == nil || !strings.Contains(first.Error(), tt.want) || !strings.Contains(first.Error(), tt.address) {
				t.Fatalf("error %v, want one about %s with %q", first, tt.address, tt.want)
			}
			if second == nil || second.Error() != first.Error() {
				t.Errorf("the same failure reads differently: %q, %q", first, second)
			}
		})
	}
}

// Node.js listens only on [::1] if "localhost" resolves to that first.
func TestProgramOnTheOtherLoopback(t *testing.T) {
	// The number of a free port of one address may be in use on the other, so the test holds it on both.
	var address string
	var l net.Listener
	var err error = syscall.EADDRINUSE
	for errors.Is(err, syscall.EADDRINUSE) {
		address = need.ClosedPort(t)
		l, err = net.Listen("tcp", strings.Replace(address, "127.0.0.1", "[::1]", 1))
	}
	if err != nil {
		t.Skipf("this machine has no IPv6: %v", err)
	}
	defer func() { _ = l.Close() }()
	probe, err := health.NewProber(core.HealthCheck{
		Type: core.CheckTCP, Port: "http", Timeout: core.Duration(time.Minute),
	}, at(address))
	if err != nil {
		t.Fatal(err)
	}
	if err := probe(t.Context()); err == nil || !strings.Contains(err.Error(), "listens on [::1] only") {
		t.Errorf("error %v does not say where the program listens", err)
	}
}

func TestProberRefusesWhatItCannotCheck(t *testing.T) {
	for _, c := range []core.HealthCheck{
		{Type: core.CheckTCP, Port: "admin"},
		{Type: "smtp", Port: "http"},
		{Type: core.CheckHTTP, Port: "http", Path: "/%zz"},
	} {
		if _, err := health.NewProber(c, at("127.0.0.1:1")); err == nil {
			t.Errorf("a prober was made for %+v", c)
		}
	}
}

func TestHostAndHeaders(t *testing.T) {
	routes := []core.RouteSpec{{Port: "admin", Host: "admin.example"}, {Port: "http", Host: "shop.example"}}
	for name, tt := range map[string]struct {
		accepts func(*http.Request) bool
		headers map[string]string
		want    int // requests for two probes; 0: the probes fail
	}{
		"any host":            {func(*http.Request) bool { return true }, nil, 2},
		"only the address":    {func(r *http.Request) bool { return strings.HasPrefix(r.Host, "127.") }, nil, 2},
		"only the route":      {func(r *http.Request) bool { return r.Host == "shop.example" }, nil, 3},
		"only another port's": {func(r *http.Request) bool { return r.Host == "admin.example" }, nil, 0},
		"a declared host": {
			func(r *http.Request) bool { return r.Host == "x.example" }, map[string]string{"Host": "x.example"}, 2,
		},
		"no other than that": {
			func(r *http.Request) bool { return r.Host == "shop.example" }, map[string]string{"Host": "x.example"}, 0,
		},
		"a header": {
			func(r *http.Request) bool { return r.Header.Get("X-Forwarded-Proto") == "https" },
			map[string]string{"X-Forwarded-Proto": "https"},
			2,
		},
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int64
			subject := at(serve(t, func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				if !tt.accepts(r) {
					w.WriteHeader(http.StatusBadRequest)
				}
			}))
			subject.Routes = routes
			probe, err := health.NewProber(core.HealthCheck{
				Type: core.CheckHTTP, Port: "http", Headers: tt.headers, Timeout: core.Duration(time.Minute),
			}, subject)
			if err != nil {
				t.Fatal(err)
			}
			err = errors.Join(probe(t.Context()), probe(t.Context()))
			if (err == nil) != (tt.want > 0) || err == nil && requests.Load() != int64(tt.want) {
				t.Errorf("%d requests, error %v; want %d", requests.Load(), err, tt.want)
			}
		})
	}
}
