package proxy_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// cleartextBackend is a server of net/http that supports HTTP/2 without TLS, and HTTP/1.1 only if http1 is set.
func cleartextBackend(t *testing.T, http1 bool, h http.HandlerFunc) string {
	server := httptest.NewUnstartedServer(h)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Config.Protocols.SetHTTP1(http1)
	server.Start()
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// Such a server closes connections of HTTP/1.1 without any answer.
func TestGoServerWithOnlyHTTP2(t *testing.T) {
	both(t, func(t *testing.T, r *rig, c *http.Client) {
		r.apply(pool(1, cleartextBackend(t, false, func(w http.ResponseWriter, req *http.Request) {
			_, _ = io.WriteString(w, req.Proto)
		})))
		for range 3 {
			resp, err := c.Get(r.url("/"))
			if got := text(t, resp, err); got != "HTTP/2.0" {
				t.Errorf("%s: %q", resp.Status, got)
			}
		}
	})
}

// A server with both protocols may have processed a request that it has not answered.
func TestUnansweredRequestIsNotRepeatedInHTTP2(t *testing.T) {
	r := newRig(t)
	var calls atomic.Int64
	r.apply(pool(1, cleartextBackend(t, true, func(http.ResponseWriter, *http.Request) {
		calls.Add(1)
		panic(http.ErrAbortHandler)
	})))
	resp, err := client(t).Post(r.url("/"), "text/plain", strings.NewReader("pay"))
	_ = text(t, resp, err)
	if resp.StatusCode != http.StatusBadGateway || calls.Load() != 1 {
		t.Errorf("%s after %d calls, want 502 after one", resp.Status, calls.Load())
	}
}
