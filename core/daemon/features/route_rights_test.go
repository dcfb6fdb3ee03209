package features_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

var blogger = identity.Caller{Principal: "token:blog", Role: core.AccessDeployer, Services: []string{"blog*"}}

// routedAt declares a version of a service with a route on the listener :80.
func routedAt(name string, v int, host, path string) core.Declared {
	d := version(name, v, 1)
	route := &d.Spec.Routes[0]
	route.Listen, route.Host, route.Path = ":80", host, path
	return d
}

// I12: a route needs the right to each service that loses requests to it.
func TestRouteNeedsTheRightToWhatItTakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(routedAt("shop", 1, "shop.example", ""), routedAt("api", 1, "", "/api"),
			routedAt("docs", 1, "docs.example", "/v1"))
		ctx := identity.WithCaller(w.ctx, blogger)
		for _, c := range []struct{ host, path, loser string }{
			{"shop.example", "/login", "shop"},
			{"blog.example", "", "api"},
			{"", "/api/users", "api"},
			{"blog.example", "/api/users", "api"},
			{"blog.example", "/posts", ""},
			{"", "/apis", ""},
			{"", "", ""},
			{"docs.example", "/v2", ""},
		} {
			set := core.Set{Services: []core.Declared{routedAt("blog", 1, c.host, c.path)}}
			plan, err := w.ops.Plan(w.ctx, ann(), set)
			w.must(err)
			warnings := plan.Services[0].Warnings
			if slices.ContainsFunc(warnings, func(s string) bool {
				return strings.Contains(s, "from service "+c.loser)
			}) != (c.loser != "") {
				t.Errorf("%+v: the plan warns %q", c, warnings)
			}
			_, err = w.ops.Plan(ctx, ann(), set)
			if c.loser != "" {
				_, refused := w.ops.Apply(ctx, ann(), set, nil)
				if core.CodeOf(err) != core.CodeDenied || core.CodeOf(refused) != core.CodeDenied {
					t.Errorf("%+v: the plan returns %v, the apply %v", c, err, refused)
				}
			} else if err != nil {
				t.Errorf("%+v: %v", c, err)
			}
		}
	})
}

func TestOverlappingRouteGoesOnButDoesNotComeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(routedAt("shop", 1, "shop.example", ""), routedAt("blog", 1, "shop.example", "/login"))
		w.rest("blog", 1, 1)
		risk := func(want core.Severity) {
			t.Helper()
			risks := admission.RouteRisks(w.state.View(), time.Now())
			if len(risks) != 1 || risks[0].Severity != want ||
				!strings.Contains(risks[0].Message, "blog gets the requests for shop.example/login") {
				t.Errorf("the risks are %+v, want a %s", risks, want)
			}
		}
		risk(core.SeverityNotice)
		w.update("test", func(tx *state.Tx) {
			state.Tokens.Put(tx, "blog", core.Token{
				Format: core.Format, ID: "blog", Principal: blogger.Principal, Role: blogger.Role, Services: blogger.Services,
			})
		})
		risk(core.SeverityWarning)

		ctx := identity.WithCaller(w.ctx, blogger)
		for i, d := range []core.Declared{
			routedAt("blog", 2, "shop.example", "/login"), routedAt("blog", 3, "blog.example", ""),
		} {
			_, err := w.ops.Apply(ctx, ann(), core.Set{Services: []core.Declared{d}}, nil)
			w.must(err)
			w.rest("blog", i+2, 1)
		}
		if _, err := w.ops.Rollback(ctx, ann(), "blog", 2); core.CodeOf(err) != core.CodeDenied {
			t.Errorf("a rollback takes the requests again: %v", err)
		}
	})
}

func TestDerivedRoutesNeedTheSameRights(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(routedAt("shop", 1, "shop.example", ""))
		ctx := identity.WithCaller(w.ctx, blogger)
		site := func(preview string, services ...core.Declared) core.Set {
			return core.Set{
				Services:     services,
				Environments: []core.DeclaredEnvironment{{Name: "site", Services: []string{"blog"}, PreviewHost: preview}},
			}
		}
		_, err := w.ops.Apply(ctx, ann(), site("", routedAt("blog", 1, "blog.example", "/login")), nil)
		w.must(err)
		w.rest("blog", 1, 1)
		if _, err := w.ops.Apply(ctx, ann(), site("shop.example"), nil); core.CodeOf(err) != core.CodeDenied {
			t.Errorf("a preview host takes requests: %v", err)
		}
		plan, err := w.ops.Plan(w.ctx, ann(), site("shop.example"))
		w.must(err)
		if got := plan.Environments[0].Warnings; len(got) != 1 || !strings.Contains(got[0], "from service shop") {
			t.Errorf("the plan of the preview host warns %q", got)
		}
		if _, err := w.ops.CopyEnvironment(ctx, ann(), "site",
			core.EnvironmentCopy{As: "blog-x", Host: "Shop.example."}); core.CodeOf(err) != core.CodeDenied {
			t.Errorf("a copy takes requests: %v", err)
		}
		if _, err := w.ops.CopyEnvironment(ctx, ann(), "site",
			core.EnvironmentCopy{As: "blog-x", Host: "a b"}); core.CodeOf(err) != core.CodeInvalid {
			t.Errorf("a copy with an invalid host: %v", err)
		}
	})
}
