package proxy_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// carelessAnswers are invalid answers of real servers that HAProxy accepts, too. All have the body "hello".
var carelessAnswers = map[string]string{
	"chunked twice": "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n" +
		"\r\n5\r\nhello\r\n0\r\n\r\n",
	"the same length twice": "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nContent-Length: 5\r\n\r\nhello",
	"a length beside chunked": "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n5\r\n" +
		"hello\r\n0\r\n\r\n",
	"a folded field":             "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nX-Note: one\r\n two\r\n\r\nhello",
	"lines that end in LF":       "HTTP/1.1 200 OK\nContent-Length: 5\n\nhello",
	"chunked in HTTP/1.0":        "HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n",
	"chunk lines that end in LF": "HTTP/1.1 200 OK\nTransfer-Encoding: chunked\n\n5\nhello\n0\n\n",
}

func TestCarelessAnswers(t *testing.T) {
	both(t, func(t *testing.T, r *rig, c *http.Client) {
		for name, answer := range carelessAnswers {
			r.apply(pool(1, rawBackend(t, func(conn net.Conn, in *bufio.Reader) {
				for readHead(t, in) != "" {
					_, _ = io.WriteString(conn, answer)
				}
			})))
			for range 3 { // on the same connection, if it can be used again
				resp, err := c.Get(r.url("/"))
				if got := text(t, resp, err); resp.StatusCode != http.StatusOK || got != "hello" {
					t.Errorf("%s: %s %q", name, resp.Status, got)
				}
			}
		}
	})
}

// After a 502, Observe gives the endpoint's reason until its next valid answer.
func TestReasonOfBadAnswers(t *testing.T) {
	both(t, func(t *testing.T, r *rig, c *http.Client) {
		var answer atomic.Value
		r.apply(pool(1, rawBackend(t, func(conn net.Conn, in *bufio.Reader) {
			if readHead(t, in) != "" {
				_, _ = io.WriteString(conn, answer.Load().(string))
			}
		})))
		for _, bad := range []struct{ answer, reason string }{
			{"", "it closed the connection without an answer"},
			{"SSH-2.0-OpenSSH_9.2\r\n", `its answer begins with "SSH-2.0-OpenSSH_9.2\r\n", which is not HTTP`},
			{
				"HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n",
				"its answer is malformed: malformed Content-Length, or several that differ",
			},
			{"HTTP/1.1 200 OK\r\nContent-Le", "it closed the connection in the middle of its answer"},
		} {
			answer.Store(bad.answer)
			resp, err := c.Get(r.url("/"))
			_ = text(t, resp, err)
			if resp.StatusCode != http.StatusBadGateway {
				t.Errorf("%q: %s", bad.answer, resp.Status)
			}
			if e := r.endpoint(); e.Reason != bad.reason || e.State != sdk.EndpointUp {
				t.Errorf("%q is observed as %+v, want the reason %q", bad.answer, e, bad.reason)
			}
		}
		answer.Store("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
		resp, err := c.Get(r.url("/"))
		_ = text(t, resp, err)
		waittest.Until(t, "the reason is gone", func() bool { return r.endpoint().Reason == "" })
	})
}

func TestReasonOfUnreachable(t *testing.T) {
	r := newRig(t)
	r.apply(pool(1, need.ClosedPort(t), backend(t, ok)))
	c := client(t)
	for range 3 {
		resp, err := c.Get(r.url("/"))
		_ = text(t, resp, err)
	}
	if e := r.endpoint(); e.State != sdk.EndpointDown || !strings.Contains(e.Reason, "refused") {
		t.Errorf("observed %+v", e)
	}
}
