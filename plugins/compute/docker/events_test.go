package docker_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk"
)

// intercepted returns a socket of the shared engine that passes each answer on after before has returned.
func intercepted(t *testing.T, before func(*http.Request)) *dockertest.Engine {
	t.Helper()
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "docker"})
	proxy.FlushInterval = -1
	proxy.Transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", strings.TrimPrefix(engine.Endpoint, "unix://"))
	}}
	proxy.ModifyResponse = func(resp *http.Response) error {
		before(resp.Request)
		return nil
	}
	socket := filepath.Join(t.TempDir(), "docker.sock")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(proxy)
	_ = server.Listener.Close() // the one on the loopback address
	server.Listener = listener
	server.Start()
	t.Cleanup(server.Close)
	return &dockertest.Engine{Endpoint: "unix://" + socket, Address: engine.Address, API: engine.API}
}

// TestEventsAreAnsweredLate checks the driver with an engine such as some releases of Podman, which answer a request
// for events only after the first event.
func TestEventsAreAnsweredLate(t *testing.T) {
	t.Parallel()
	needEngine(t)
	released := make(chan struct{})
	r := newRig(t, intercepted(t, func(req *http.Request) {
		if strings.HasSuffix(req.URL.Path, "/events") {
			select {
			case <-released:
			case <-req.Context().Done():
			}
		}
	}), "")
	first, second := r.spec(waits), r.spec(waits)
	r.create(first)
	r.shut()
	r.open()
	w := r.watch()
	runs := func(id string) func(sdk.Instance) bool {
		return func(i sdk.Instance) bool { return i.ID == id && i.State == sdk.StateRunning }
	}
	w.saw(t, "an instance that was there", runs(first.ID))
	close(released)
	r.create(second)
	w.saw(t, "a new instance", runs(second.ID))
}
