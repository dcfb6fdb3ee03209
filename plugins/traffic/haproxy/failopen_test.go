package haproxy_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
)

// serveChecked answers with a text, and fails its checks with 503 on request.
func (b *balancer) serveChecked(text string, failing *atomic.Bool) (address string) {
	b.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatalf("%v", err)
	}
	server := &http.Server{
		ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/healthz" && failing.Load() {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			_, _ = io.WriteString(w, text)
		}),
	}
	go func() { _ = server.Serve(l) }() // ends with Close
	b.Cleanup(func() { _ = server.Close() })
	return l.Addr().String()
}

// TestFailingChecksEmptyNoPool: if HAProxy's checks find no instance up, requests still go to all instances.
func TestFailingChecksEmptyNoPool(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	var failing atomic.Bool
	one, two := b.serveChecked("one", &failing), b.serveChecked("two", &failing)
	d := b.driver()
	r := b.route("web", one, two)
	r.Config = []byte(`{"check_path":"/healthz"}`)
	apply(t, d, r)
	failing.Store(true)
	b.await("HAProxy finds none up", func() bool {
		return !slices.ContainsFunc(observe(t, d, "web").Pools[0].Endpoints, func(e sdk.EndpointObservation) bool {
			return e.State != sdk.EndpointDown
		})
	})
	if e := observe(t, d, "web").Pools[0].Endpoints[0]; !strings.HasSuffix(e.Reason, "L7STS") {
		t.Errorf("the reason is %q", e.Reason)
	}
	answers := map[string]int{}
	for range 40 {
		status, body := get(t, "http://"+r.Listen+"/")
		if status != http.StatusOK {
			t.Fatalf("%d %q", status, body)
		}
		answers[body]++
	}
	if answers["one"] == 0 || answers["two"] == 0 {
		t.Errorf("the answers come from %v, want both", answers)
	}
	failing.Store(false)
	b.await("HAProxy finds all up", func() bool {
		return !slices.ContainsFunc(observe(t, d, "web").Pools[0].Endpoints,
			func(e sdk.EndpointObservation) bool { return e.State != sdk.EndpointUp })
	})
	wantStatus := func(status int, _ string) {
		if status != http.StatusOK {
			t.Errorf("afterwards: %d", status)
		}
	}
	wantStatus(get(t, "http://"+r.Listen+"/"))
}

// TestHTTP2Instances uses instances that support only HTTP/2.
func TestHTTP2Instances(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	server := &http.Server{
		Protocols: protocols, ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.WriteString(w, r.Proto)
		}),
	}
	go func() { _ = server.Serve(l) }() // ends with Close
	t.Cleanup(func() { _ = server.Close() })
	d := b.driver()
	r := b.route("web", l.Addr().String())
	r.Config = []byte(`{"http2": true, "check_path": "/"}`)
	apply(t, d, r)
	wantText(t, r, "HTTP/2.0")
}

// TestCarelessAnswers checks that HAProxy accepts the malformed answers that the driver proxy accepts, too.
func TestCarelessAnswers(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	d := b.driver()
	r := b.route("web")
	for name, answer := range map[string]string{
		"the same length twice": "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nContent-Length: 5\r\n\r\nhello",
		"a length beside chunked": "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n" +
			"5\r\nhello\r\n0\r\n\r\n",
		"a folded field":             "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nX-Note: one\r\n two\r\n\r\nhello",
		"lines that end in LF":       "HTTP/1.1 200 OK\nContent-Length: 5\n\nhello",
		"chunked in HTTP/1.0":        "HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n",
		"chunk lines that end in LF": "HTTP/1.1 200 OK\nTransfer-Encoding: chunked\n\n5\nhello\n0\n\n",
	} {
		r = next(r, pool(1, 1, b.serveRaw(answer)))
		apply(t, d, r)
		// HAProxy forwards the chunks of HTTP/1.0 unchanged.
		if status, body := get(t, "http://"+r.Listen+"/"); status != http.StatusOK || !strings.Contains(body, "hello") {
			t.Errorf("%s: %d %q", name, status, body)
		}
	}
}

// serveRaw answers every request with these bytes.
func (b *balancer) serveRaw(answer string) (address string) {
	b.Helper()
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatalf("%v", err)
	}
	b.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer func() { _ = conn.Close() }()
				if n, _ := conn.Read(make([]byte, 4096)); n > 0 {
					_, _ = io.WriteString(conn, answer)
				}
			}()
		}
	}()
	return l.Addr().String()
}
