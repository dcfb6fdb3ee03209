package admission

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/shoptest"
	"github.com/instarhq/instar/core/state"
)

func TestAChangeNamesItsEffects(t *testing.T) {
	route := func(name, host, path string, allow ...string) core.RouteSpec {
		return core.RouteSpec{Name: name, Listen: ":81", Host: host, Path: path, Filters: &core.Filters{Allow: allow}}
	}
	routes := func(all ...core.RouteSpec) core.Spec { return core.Spec{Routes: all} }
	secret := func(number int) core.Spec {
		return core.Spec{Secrets: []core.SecretPin{{Name: "users", Number: number}}}
	}
	site, admin := route("site", "", ""), route("admin", "", "/admin", "10.0.0.0/8")
	public := route("css", "", "/admin/css")
	login := site
	login.Filters = &core.Filters{BasicAuth: &core.BasicAuth{}, ForwardAuth: &core.ForwardAuth{}}

	for name, test := range map[string]struct {
		before, after core.Spec
		want          string
	}{
		"no change":       {routes(site, admin, public), routes(site, admin, public), ""},
		"a new guard":     {routes(site), routes(site, admin), ""},
		"a closed route":  {routes(admin), routes(route("a", "", "/administer")), ""},
		"a renamed route": {routes(site, admin), routes(site, route("a", "", "/admin", "10.1.0.0/16")), ""},
		"a wider network": {routes(admin), routes(route("admin", "", "/admin", "10.0.0.0/7")), "route admin loses its limit"},
		"no login":        {routes(login), routes(site), "route site loses basic_auth and forward_auth"},
		"a removed route": {routes(site, admin), routes(site), "requests of route admin go to route site, without"},
		"a longer path":   {routes(admin), routes(admin, public), "go to route css"},
		"a host":          {routes(admin), routes(admin, route("a", "*.example", "")), "go to route a"},
		"any caller":      {core.Spec{AllowFrom: []string{}}, core.Spec{}, "every service may call it"},
		"a newer secret":  {secret(1), secret(2), ""},
		"an older secret": {secret(2), secret(1), "to the earlier value 1"},
		"fewer copies": {
			withVolumes(core.VolumeSpec{Name: "data", Copies: 2}), withVolumes(core.VolumeSpec{Name: "data"}),
			"from 2 copies to 1",
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := shoptest.Served(t)
			e.ServeSpec(t, "blog", "n1", test.before)

			p := &Proposal{Kind: KindApply, Services: []Proposed{proposeSpec("blog", test.after)}}
			err := warnOfEffects(e.State.View(), p)
			got := strings.Join(p.warnings["blog"], "\n")
			if err != nil || !strings.Contains(got, test.want) || test.want == "" && got != "" {
				t.Errorf("the plan warns %q, %v; want %q", got, err, test.want)
			}

			e.Write(t, func(tx *state.Tx) {
				state.Revisions.Put(tx, "blog/2", core.Revision{Format: core.Format, Service: "blog", Number: 2, Spec: test.after})
			})
			if got := EffectsOfRollback(e.State.View(), "blog", 2); !strings.Contains(strings.Join(got, "\n"), test.want) {
				t.Errorf("the rollback warns %q, want %q", got, test.want)
			}
		})
	}

	t.Run("a deleted service", func(t *testing.T) {
		e := shoptest.Served(t)
		e.ServeSpec(t, "blog", "n1", routes(site))
		e.ServeSpec(t, "office", "n1", routes(admin))

		if got := EffectsOfDelete(e.State.View(), "office"); len(got) != 1 || !strings.Contains(got[0], "another service") {
			t.Errorf("one service: %q", got)
		}
		if got := EffectsOfDelete(e.State.View(), "office", "blog"); len(got) != 0 {
			t.Errorf("both services: %q", got)
		}
	})
}
