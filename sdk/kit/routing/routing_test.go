package routing_test

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/routing"
)

// I7: an older state never replaces a newer one or restores a removed route.
func TestGenerations(t *testing.T) {
	const apply, remove = true, false
	now := routing.State{}
	for n, c := range []struct {
		apply      bool
		generation uint64
		changed    bool
		conflict   string
	}{
		{remove, 0, false, ""},
		{apply, 3, true, ""},
		{apply, 3, false, ""},
		{apply, 2, false, "has generation 3"},
		{apply, 5, true, ""},
		{remove, 4, false, "has generation 5"},
		{remove, 5, true, ""},
		{remove, 5, false, ""},
		{apply, 5, false, "was removed with generation 5"},
		{remove, 4, false, ""},
		{remove, 8, true, ""},
		{apply, 7, false, "was removed with generation 8"},
		{apply, 9, true, ""},
		{remove, 12, true, ""},
		{apply, 12, false, "was removed with generation 12"},
	} {
		next := now.Clone()
		var changed bool
		var err error
		if c.apply {
			changed, err = next.Apply(sdk.Route{ID: "web", Generation: c.generation})
		} else {
			changed, err = next.Remove("web", c.generation)
		}
		if changed != c.changed || (err != nil) != (c.conflict != "") {
			t.Fatalf("step %d, %+v: changed %t, %v", n, c, changed, err)
		}
		if err != nil && (sdk.CodeOf(err) != sdk.CodeConflict || !strings.Contains(err.Error(), c.conflict)) {
			t.Errorf("step %d: %v, want a conflict with %q", n, err, c.conflict)
		}
		now = next
		if len(now.Routes)+len(now.Removed) > 1 {
			t.Errorf("step %d: a route is there and removed: %+v", n, now)
		}
	}
}

func TestCheckShared(t *testing.T) {
	http := func(id, host, path string) sdk.Route {
		return sdk.Route{ID: id, Listen: ":80", Protocol: sdk.ProtocolHTTP, Host: host, Path: path}
	}
	with := func(r sdk.Route, change func(*sdk.Route)) sdk.Route { change(&r); return r }
	tcp := func(r *sdk.Route) { r.Protocol = sdk.ProtocolTCP }
	tls := func(r *sdk.Route) { r.TLS = &sdk.TLS{} }
	elsewhere := func(r *sdk.Route) { r.Listen = ":81" }
	for name, c := range map[string]struct {
		routes []sdk.Route
		want   string // part of the error; empty: none
	}{
		"none": {nil, ""},
		"hosts and paths": {
			[]sdk.Route{http("a", "", ""), http("b", "h", ""), http("c", "h", "/x"), http("d", "", "/x")}, "",
		},
		"the same, in any form": {
			[]sdk.Route{http("b", "Shop.example.", "/x/"), http("a", "shop.EXAMPLE", "/x")},
			`routes a and b both have host "shop.EXAMPLE"`,
		},
		"elsewhere": {[]sdk.Route{http("a", "", ""), with(http("b", "", ""), elsewhere)}, ""},
		"tcp beside http": {
			[]sdk.Route{http("a", "h", ""), with(http("b", "", ""), tcp)}, "routes a and b both listen at :80",
		},
		"tcp elsewhere": {[]sdk.Route{http("a", "", ""), with(with(http("b", "", ""), tcp), elsewhere)}, ""},
		"some TLS": {
			[]sdk.Route{http("a", "h", ""), with(http("b", "", ""), tls)}, "both must have TLS or none",
		},
		"all TLS": {[]sdk.Route{with(http("a", "h", ""), tls), with(http("b", "", ""), tls)}, ""},
	} {
		err := routing.CheckShared(c.routes...)
		if c.want == "" && err != nil ||
			c.want != "" && (sdk.CodeOf(err) != sdk.CodeConflict || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}
