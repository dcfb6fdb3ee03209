package admission

import (
	"fmt"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/shoptest"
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
	with := func(name string, volumes ...core.VolumeSpec) Proposed {
		return proposeSpec(name, withVolumes(volumes...))
	}
	process := func(s Proposed, config string) Proposed {
		s.Spec.Compute = core.Compute{Driver: "process", Config: []byte(config)}
		return s
	}
	on := func(s Proposed, driver string) Proposed { s.Spec.Compute.Driver = driver; return s }
	o := shoptest.Served(t)
	o.ServeSpec(t, "web", "n1", withVolumes(shared))
	o.ServeSpec(t, "viewer", "n1", withVolumes(readOnly))
	o.ServeSpec(t, "db", "n1", *process(with("db", private), "{}").Spec)
	o.ServeSpec(t, "far", "n2", withVolumes(cache))
	o.Write(t, func(tx *state.Tx) {
		for name, driver := range map[string]string{"n1": "docker", "n2": "libvirt"} {
			state.Nodes.Put(tx, name, core.Node{
				Format: core.Format, Name: name, Targets: []core.Target{{Kind: core.DriverCompute, Driver: driver}},
			})
		}
	})
	apply := func(services ...Proposed) Proposal { return Proposal{Kind: KindApply, Services: services} }
	limited := func(s Proposed) Proposal {
		p := apply(s)
		p.Requester = Requester{
			role: core.AccessDeployer, caller: identity.Caller{Role: core.AccessDeployer, Services: []string{s.Name}},
		}
		return p
	}
	const app = `{"user": "app"}`
	for name, c := range map[string]struct {
		change Proposal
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
		"a rollback without it":    {Proposal{Kind: KindRollback, Services: []Proposed{with("web")}}, ""},
		"the owner is deleted":     {Proposal{Deletes: []string{"web"}}, `"viewer" uses a volume`},
		"both are deleted":         {Proposal{Deletes: []string{"web", "viewer"}}, ""},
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
		if err := checkSharedVolumes(o.State.View(), &c.change); err != nil {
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
