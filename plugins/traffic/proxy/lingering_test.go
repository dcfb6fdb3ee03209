package proxy_test

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/sdktest"
)

func wantClosed(t *testing.T, ws *websocket.Conn) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), parsePatience)
	defer cancel()
	if _, _, err := ws.Read(ctx); err == nil || ctx.Err() != nil {
		t.Fatalf("the WebSocket reads %v, want its end", err)
	}
}

// The drain time of a route does not limit the connections of an old process while their instance serves.
func TestConnectionsOutliveUpgrades(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.upgrade()
	r.route.Drain = 10 * time.Millisecond
	blue := echoSocket(t, "blue")
	r.apply(pool(1, blue))
	ws := r.socket()
	_, first := r.upgrade()
	_, second := r.upgrade()

	// A connection to another route shows when a much longer drain time has passed.
	clock := *r
	clock.route = sdk.Route{
		ID: "clock", Listen: sdktest.FreeAddress(t), Protocol: sdk.ProtocolHTTP, Drain: 20 * r.route.Drain,
	}
	clock.apply(pool(1, blue))
	ticking := clock.socket()
	clock.apply()
	wantClosed(t, ticking)
	say(t, ws, "blue", "after two upgrades")

	r.route.Drain = time.Hour
	r.apply(pool(2, echoSocket(t, "green")))
	if o := r.observe(); len(o.Draining) != 1 || o.Draining[0].InFlight != 1 {
		t.Errorf("I5: the draining endpoints are %+v, want the one with the WebSocket", o.Draining)
	}
	say(t, ws, "blue", "while it drains")
	_ = ws.CloseNow()
	waittest.Until(t, "the end of the old processes", func() bool { return isClosed(first) && isClosed(second) })
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// When the newest process ends, none of the older ones can follow the routes.
func TestAllPredecessorsDrainAlone(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.upgrade()
	r.route.Drain = 10 * time.Millisecond
	r.apply(pool(1, echoSocket(t, "blue")))
	ws := r.socket()
	_, first := r.upgrade()
	_, second := r.upgrade()
	shut(t, r.driver)
	wantClosed(t, ws)
	waittest.Until(t, "the end of the old processes", func() bool { return isClosed(first) && isClosed(second) })
}

// I5: an old process that does not answer may have connections, so no observation says that there are none.
func TestSilentPredecessorIsNotQuiet(t *testing.T) {
	t.Parallel()
	dir, program := t.TempDir(), program(t)
	old := start(t, program, dir)
	r := &rig{t: t, route: sdk.Route{
		ID: "web", Generation: 1, Listen: sdktest.FreeAddress(t), Protocol: sdk.ProtocolHTTP,
		Pools: []sdk.Pool{pool(1, echoSocket(t, "blue"))},
	}}
	waittest.For(t, "the route", func() error { return old.Apply(t.Context(), r.route) })
	ws := r.socket()
	r.driver = newDriver(t, dir)
	old.signal(t, syscall.SIGSTOP)
	waittest.Until(t, "a failed observation", func() bool {
		o, err := r.driver.Observe(t.Context(), "web")
		if err == nil && o.Pools[0].Endpoints[0].InFlight == 0 {
			t.Fatalf("the observation lacks the WebSocket: %+v", o)
		}
		return sdk.CodeOf(err) == sdk.CodeUnavailable
	})
	old.signal(t, syscall.SIGCONT)
	say(t, ws, "blue", "afterwards")
}
