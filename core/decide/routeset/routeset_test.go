package routeset_test

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/routeset"
	"github.com/instarhq/instar/e2e/lib/randomroutes"
)

func TestCopyKeepsGuards(t *testing.T) {
	for seed := range uint64(2000) {
		set := randomroutes.Set{}.Next(rand.New(rand.NewPCG(seed, 0)), false)
		copied := routeset.Copy{Name: "rv", Routes: set.Routes()}.RoutesFor(set.Routes())
		for host, original := range randomroutes.CopyHosts("rv") {
			for _, path := range randomroutes.Paths {
				if status, _ := randomroutes.Answer(copied, "", host, path); status == 200 && set.Guards(original, path) {
					t.Fatalf("seed %d: %s%s is open in the copy of %+v", seed, host, path, set)
				}
			}
		}
	}
}

func TestSharedRouteHasBothGuards(t *testing.T) {
	type filters = core.Filters
	allow := func(networks ...string) *filters { return &filters{Allow: networks} }
	users := func(secret string) *filters { return &filters{BasicAuth: &core.BasicAuth{Secret: secret}} }
	server := func(url string) *filters { return &filters{ForwardAuth: &core.ForwardAuth{URL: url}} }
	for name, c := range map[string]struct {
		old, next, want    *filters
		isShared, canCheck bool
	}{
		"a new guard":     {nil, allow("127.0.0.0/8"), allow("127.0.0.0/8"), true, true},
		"a removed guard": {users("a"), nil, users("a"), true, false},
		"fewer networks":  {allow("10.0.0.0/8"), allow("10.1.0.0/16", "127.0.0.0/8"), allow("10.1.0.0/16"), true, false},
		"other networks":  {allow("10.0.0.0/8"), allow("fd00::/8"), allow("10.0.0.0/8"), false, false},
		"other users":     {users("a"), users("b"), users("a"), false, false},
		"another server":  {server("a"), server("b"), server("a"), false, false},
		"another prefix":  {nil, &filters{StripPrefix: "/a"}, nil, false, false},
		"another setting": {nil, &filters{Compress: true}, nil, true, true},
	} {
		old, next := []core.RouteSpec{{Name: "web", Filters: c.old}}, []core.RouteSpec{{Name: "web", Filters: c.next}}
		shared := routeset.Merge([]routeset.Revision{{Number: 1, Routes: old, Wanted: old}, {Number: 2, Routes: next}}, nil)
		got, isShared, canCheck := shared[0].Spec.Filters, shared[0].Declared[2] != nil, routeset.CanCheck(shared, 2, "web")
		if !reflect.DeepEqual(got, c.want) || isShared != c.isShared || canCheck != c.canCheck {
			t.Errorf("%s: %+v, shared: %t, can be checked: %t", name, got, isShared, canCheck)
		}
	}
}

func TestBypasses(t *testing.T) {
	for name, c := range map[string]struct {
		open core.RouteSpec
		want string
	}{
		"the same host":    {core.RouteSpec{}, ""},
		"one host":         {core.RouteSpec{Host: "shop.example"}, "/admin"},
		"another listener": {core.RouteSpec{Listen: ":81"}, "/admin"},
		"another port":     {core.RouteSpec{Listen: ":81", Port: "metrics"}, ""},
		"an exception":     {core.RouteSpec{Path: "/admin/help"}, ""},
		"a prefix":         {core.RouteSpec{Path: "/v1", Filters: &core.Filters{StripPrefix: "/v1"}}, "/v1/admin"},
	} {
		got, admin := "", core.RouteSpec{Path: "/admin", Filters: &core.Filters{Allow: []string{"10.0.0.0/8"}}}
		for _, bypass := range routeset.FindBypasses([]core.RouteSpec{admin, c.open}) {
			got += bypass.Path
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
