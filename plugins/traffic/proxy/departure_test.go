package proxy_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"testing"

	"github.com/instarhq/instar/plugins/traffic/proxy"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/sdktest"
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

// isRefused reports whether no socket listens at an address.
func isRefused(address string) bool {
	conn, err := net.Dial("tcp", address)
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// leave closes the listeners of the rig.
func (r *rig) leave() {
	r.t.Helper()
	if err := r.driver.Configure(r.t.Context(),
		sdk.ConfigureRequest{Target: "local", StateDir: r.dir, Config: []byte(`{"leaving": true}`)}); err != nil {
		r.t.Fatal(err)
	}
	waittest.Until(r.t, "the listener to close", func() bool { return isRefused(r.route.Listen) })
}

// wantServed fails unless the rig's route answers, and the driver says so.
func (r *rig) wantServed() {
	r.t.Helper()
	resp, err := client(r.t).Get(r.url("/"))
	if got := text(r.t, resp, err); got != "hello" || !r.observe().Listening {
		r.t.Errorf("route %s answers %q; listening: %v", r.route.ID, got, r.observe().Listening)
	}
}

func sayHello(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "hello") }

// Routes change while the listeners are closed. No port opens until the node returns, and then all of them serve.
func TestChangesAfterTheListenersHaveClosed(t *testing.T) {
	for name, change := range map[string]func(*testing.T, *sdk.Route){
		"a new route":         func(t *testing.T, r *sdk.Route) { r.ID, r.Listen = "new", sdktest.FreeAddress(t) },
		"another port":        func(t *testing.T, r *sdk.Route) { r.Listen = sdktest.FreeAddress(t) },
		"only other backends": func(*testing.T, *sdk.Route) {},
		"another address with the same port": func(_ *testing.T, r *sdk.Route) {
			_, port, _ := net.SplitHostPort(r.Listen)
			r.Listen = net.JoinHostPort("127.0.0.2", port)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.serve(http.NotFound)
			r.leave()
			change(t, &r.route)
			r.serve(sayHello)
			if !isRefused(r.route.Listen) {
				t.Error("the node has left, and listens again")
			}
			reconfigure(t, r.driver, r.dir, `{}`)
			r.wantServed()
		})
	}
}

// instar is upgraded between a shutdown and the return of the node.
func TestUpgradeAfterTheListenersHaveClosed(t *testing.T) {
	r := newRig(t)
	r.upgrade()
	r.serve(sayHello)
	r.leave()
	r.upgrade()
	r.wantServed()
}

// A node leaves and returns although the proxy cannot save its state, as on a full disk. Other changes are refused.
func TestLeaveWithoutAWrite(t *testing.T) {
	r := newRig(t)
	r.serve(sayHello)
	reconfigure(t, r.driver, r.dir, `{"leaving": false}`)
	if err := os.Rename(r.dir, r.dir+"-gone"); err != nil {
		t.Fatal(err)
	}
	r.leave()
	reconfigure(t, r.driver, r.dir, `{}`)
	r.wantServed()
	err := r.driver.Configure(t.Context(),
		sdk.ConfigureRequest{Target: "local", StateDir: r.dir, Config: []byte(`{"leaving": true, "check_path": "/c"}`)})
	wantCode(t, err, sdk.CodeUnavailable, "Configure with another check_path")
}
