package proxy_test

import (
	"slices"
	"testing"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/handover"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/sdktest"
)

// The route that keeps the connections of a limited process is not served by any later one, and keeps no process alive.
func TestKeepRouteIsDropped(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.upgrade()
	r.apply(pool(1, echoSocket(t, "blue")))
	ws := r.socket()
	if err := r.driver.Apply(t.Context(), handover.NewKeepRoute(sdktest.FreeAddress(t), time.Now())); err != nil {
		t.Fatal(err)
	}
	wantOnlyWeb := func(when string) {
		if routes, err := r.driver.List(t.Context()); err != nil || !slices.Equal(routes, []string{"web"}) {
			t.Errorf("%s, the routes are %q (%v)", when, routes, err)
		}
	}
	_, exited := r.upgrade()
	wantOnlyWeb("after the handover")
	say(t, ws, "blue", "after the handover")
	_ = ws.CloseNow()
	waittest.Until(t, "the end of the old process", func() bool { return isClosed(exited) })

	shut(t, r.driver)
	r.driver = newDriver(t, r.dir)
	wantOnlyWeb("after a start from the saved state")
}

// A limited process ignores a route unless its generation is higher than the one that it has.
func TestLimitedProcessGetsRisingGenerations(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.upgrade()
	r.route.Generation = 40
	r.apply(pool(1, echoSocket(t, "blue")))
	r.socket()
	if err := r.driver.Apply(t.Context(), handover.NewKeepRoute(sdktest.FreeAddress(t), time.Now())); err != nil {
		t.Fatal(err)
	}
	old, _ := r.upgrade()
	adopted := configure(r.dir)
	adopted.Cluster = "another"
	if err := r.driver.Configure(t.Context(), adopted); err != nil {
		t.Fatal(err)
	}
	r.route.Generation = 0
	r.apply(pool(2, echoSocket(t, "green")))
	o, err := old.Observe(t.Context(), "web")
	if err != nil || o.Generation <= 41 || o.Pools[0].Revision != 2 {
		t.Errorf("the old process has %+v (%v), want revision 2 in a generation after 41", o, err)
	}
	if got := r.observe().Generation; got != 1 {
		t.Errorf("the observed generation is %d, want 1", got)
	}
}
