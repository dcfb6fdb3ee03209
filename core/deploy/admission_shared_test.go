package deploy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

func TestRulesOfSharedVolumes(t *testing.T) {
	shared := core.VolumeSpec{Name: "files", Path: "files", Shared: true}
	private := core.VolumeSpec{Name: "files", Path: "files"}
	cache := core.VolumeSpec{Name: "cache", Path: "cache"}
	from := func(owner string) core.VolumeSpec { v := shared; v.From = owner; return v }
	readOnly, host := from("web"), shared
	readOnly.ReadOnly, host.Source = true, "/srv"
	with := func(name string, volumes ...core.VolumeSpec) proposed {
		return proposeSpec(name, withVolumes(volumes...))
	}
	process := func(s proposed, config string) proposed {
		s.spec.Compute = core.Compute{Driver: "process", Config: []byte(config)}
		return s
	}
	on := func(s proposed, driver string) proposed { s.spec.Compute.Driver = driver; return s }
	o := served(t)
	o.serveSpec(t, "web", "n1", withVolumes(shared))
	o.serveSpec(t, "viewer", "n1", withVolumes(readOnly))
	o.serveSpec(t, "db", "n1", *process(with("db", private), "{}").spec)
	o.serveSpec(t, "far", "n2", withVolumes(cache))
	o.write(t, func(tx *state.Tx) {
		for name, driver := range map[string]string{"n1": "docker", "n2": "libvirt"} {
			state.Nodes.Put(tx, name, core.Node{
				Format: core.Format, Name: name, Targets: []core.Target{{Kind: core.DriverCompute, Driver: driver}},
			})
		}
	})
	apply := func(services ...proposed) proposal { return proposal{kind: kindApply, services: services} }
	limited := func(s proposed) proposal {
		p := apply(s)
		p.requester = requester{
			role: core.AccessDeployer, caller: identity.Caller{Role: core.AccessDeployer, Services: []string{s.name}},
		}
		return p
	}
	const app = `{"user": "app"}`
	for name, c := range map[string]struct {
		change proposal
		want   string // in the refusal or the warnings; empty: there is none
	}{
		"a borrower":               {apply(with("a", from("web"))), ""},
		"with a new owner":         {apply(with("a", from("b")), with("b", shared)), ""},
		"no owner":                 {apply(with("a", from("b"))), "no service declares it"},
		"from a borrower":          {apply(with("a", from("viewer"))), "belongs to service web"},
		"a source":                 {apply(with("a", from("b")), with("b", host)), "has a source"},
		"not shared":               {apply(with("a", from("db"))), "is not shared"},
		"not shared yet":           {apply(with("a", from("db")), with("db", shared)), "may still run"},
		"without the right":        {limited(with("a", readOnly)), `may not change the service "web"`},
		"granted before":           {limited(with("viewer", readOnly)), ""},
		"more than was granted":    {limited(with("viewer", from("web"))), `may not change the service "web"`},
		"the owner drops it":       {apply(with("web")), `"viewer" uses the volume`},
		"both drop it":             {apply(with("web"), with("viewer")), ""},
		"the owner wants it alone": {apply(with("web", private), with("viewer")), `"viewer" uses the volume`},
		"a rollback without it":    {proposal{kind: kindRollback, services: []proposed{with("web")}}, ""},
		"the owner is deleted":     {proposal{deletes: []string{"web"}}, `"viewer" uses a volume`},
		"both are deleted":         {proposal{deletes: []string{"web", "viewer"}}, ""},
		"data elsewhere":           {apply(with("far", cache, from("web"))), "far/cache is on n2"},
		"a driver elsewhere":       {apply(on(with("a", from("web")), "libvirt")), "must run on node n1"},
		"no common node": {
			apply(on(with("a", from("b")), "libvirt"), on(with("b", shared), "docker")), "no node can run all",
		},
		"one name":      {apply(with("a", private), with("b", private)), "another directory"},
		"other users":   {apply(process(with("a", from("b")), "{}"), process(with("b", shared), "{}")), "same user"},
		"the same user": {apply(process(with("a", from("b")), app), process(with("b", shared), app)), ""},
		"a new user":    {apply(process(with("db", shared), app)), "keep their owner"},
	} {
		got := ""
		if err := checkSharedVolumes(o.state.View(), &c.change); err != nil {
			got = err.Error()
		} else if len(c.change.warnings) > 0 {
			got = fmt.Sprint(c.change.warnings)
		}
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
	wantLeft(t, o, "volume:db/files", with("db", from("web")))
}
