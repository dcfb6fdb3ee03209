package spec_test

import (
	"math/rand/v2"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// The table finds the same conflicts as comparing every pair of routes.
func TestRouteTable(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	found := 0
	for range 3000 {
		var table spec.RouteTable
		routes := make([]spec.OwnedRoute, 5)
		for i := range routes {
			r := &core.RouteSpec{
				Driver: pick("proxy", "proxy", "haproxy"), Target: pick("", "", "a", "b"),
				Listen:   pick(":80", "10.0.0.1:80", "10.0.0.2:80", ":81"),
				Protocol: core.Protocol(pick("http", "http", "http", "tcp")), Host: pick("a", "b", "c"), Path: pick("", "/x"),
			}
			if pick("", "", "tls") != "" {
				r.TLS = &core.TLS{}
			}
			routes[i] = spec.OwnedRoute{Service: pick("one", "two", "three"), Route: r}
			if i > 0 {
				table.Add(routes[i].Service, r)
			}
		}
		mine, want := routes[0], false
		for _, other := range routes[1:] {
			want = want || other.Service != mine.Service && spec.RouteConflict(other.Route, mine.Route) != ""
		}
		other, why := table.Conflict(mine.Route, mine.Service)
		if (why != "") != want ||
			why != "" && (other.Service == mine.Service || why != spec.RouteConflict(other.Route, mine.Route)) {
			t.Fatalf("%+v beside %+v: %q with %+v, want a conflict: %t", *mine.Route, routes[1:], why, other, want)
		}
		if want {
			found++
		}
	}
	if found < 300 || found > 2700 {
		t.Errorf("%d of 3000 have a conflict: that says little", found)
	}
}
