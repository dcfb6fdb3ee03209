package proxy_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"syscall"
	"testing"

	"github.com/instarhq/instar/plugins/traffic/proxy"
	"github.com/instarhq/instar/sdk"
)

// reconfigure configures the driver's target again.
func reconfigure(t *testing.T, d *proxy.Driver, dir, config string) {
	t.Helper()
	if err := d.Configure(context.Background(),
		sdk.ConfigureRequest{Target: "local", StateDir: dir, Config: []byte(config)}); err != nil {
		t.Fatal(err)
	}
}

// The health check fails before the listeners of a leaving node close. A client that connects at that moment is served
// or refused, but never reset.
func TestLeave(t *testing.T) {
	r := newRig(t)
	r.serve(func(w http.ResponseWriter, q *http.Request) { _, _ = io.Copy(w, q.Body) })
	check := func(want int) {
		t.Helper()
		for name, c := range map[string]*http.Client{"HTTP/1.1": client(t), "HTTP/2": h2client(t)} {
			resp, err := c.Get(r.url("/check"))
			text(t, resp, err)
			if resp.StatusCode != want {
				t.Errorf("%s: the check answers %d, want %d", name, resp.StatusCode, want)
			}
		}
	}
	reconfigure(t, r.driver, r.dir, `{"check_path": "/check"}`)
	check(http.StatusOK)
	reconfigure(t, r.driver, r.dir, `{"check_path": "/check", "check_grace": "5m", "leaving": true}`)
	check(http.StatusServiceUnavailable)
	reconfigure(t, r.driver, r.dir, `{"check_path": "/check"}`)
	check(http.StatusOK)

	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			c := client(t)
			for {
				resp, err := c.Post(r.url("/"), "text/plain", bytes.NewReader([]byte("hello")))
				if errors.Is(err, syscall.ECONNREFUSED) {
					return
				}
				if err != nil {
					t.Errorf("as the listener closes: %v", err)
					return
				}
				body, err := io.ReadAll(resp.Body)
				_ = resp.Body.Close()
				if err != nil || string(body) != "hello" {
					t.Errorf("as the listener closes: %q, %v", body, err)
				}
			}
		})
	}
	reconfigure(t, r.driver, r.dir, `{"leaving": true}`)
	clients.Wait()
	if r.observe().Listening {
		t.Error("the route still listens")
	}
	reconfigure(t, r.driver, r.dir, `{}`)
	resp, err := client(t).Post(r.url("/"), "text/plain", bytes.NewReader([]byte("back")))
	if got := text(t, resp, err); got != "back" {
		t.Errorf("after the node has stayed: %q", got)
	}
}
