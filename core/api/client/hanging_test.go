package client

import (
	"bufio"
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/silence"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

// clientOf returns a client whose probes go to one peer, and whose other requests go to another.
func clientOf(t *testing.T, requests, probes silencetest.Peer) *Client {
	t.Helper()
	c, err := New("unix:///run/instar.sock")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)

	c.transport.DialContext = silencetest.Peer(func(conn net.Conn) {
		const probe = "GET /livez"
		peeked := peekedConn{conn, bufio.NewReader(conn)}
		if beginning, _ := peeked.in.Peek(len(probe)); string(beginning) == probe {
			probes(peeked)
		} else {
			requests(peeked)
		}
	}).Dial
	return c
}

type peekedConn struct {
	net.Conn
	in *bufio.Reader
}

func (c peekedConn) Read(p []byte) (int, error) { return c.in.Read(p) }

func TestHangingDaemonIsGivenUp(t *testing.T) {
	calls := map[string]func(context.Context, *Client) error{
		"read": func(ctx context.Context, c *Client) error {
			_, err := c.Health(ctx)
			return err
		},
		"write": func(ctx context.Context, c *Client) error {
			_, err := c.Rollback(ctx, Write{}, "shop", 0)
			return err
		},
		"stream": func(ctx context.Context, c *Client) (last error) {
			for _, err := range c.SearchLogs(ctx, core.LogSearch{Service: "shop"}) {
				last = err
			}
			return last
		},
	}
	for kind, call := range calls {
		for name, peer := range silencetest.Hanging("application/json", "{") {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				err := call(t.Context(), clientOf(t, peer, silencetest.Mute()))
				if !errors.Is(err, errHanging) || time.Since(began) != silence.ShortLimit {
					t.Fatalf("%s, %s: %v after %s", kind, name, err, time.Since(began))
				}

				// A write may have been done, so it must not look as if nothing was sent.
				isUnreachable := errors.Is(err, ErrUnreachable)
				if isUnreachable == (kind == "write") || !strings.Contains(err.Error(), "unix:///run/instar.sock") {
					t.Errorf("%s, %s: %v; unreachable: %t", kind, name, err, isUnreachable)
				}
			})
		}
	}
}

func TestBusyDaemonIsAwaited(t *testing.T) {
	for name, probes := range map[string]silencetest.Peer{
		"it answers probes":         silencetest.Slow("text/plain", "ok", 0),
		"it closes new connections": func(net.Conn) {},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := clientOf(t, silencetest.Slow("application/json", "{}", 10*time.Minute), probes)
			if _, err := c.Rollback(t.Context(), Write{}, "shop", 0); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
