package admission

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/shoptest"
	"github.com/instarhq/instar/core/state"
)

func withVolumes(volumes ...core.VolumeSpec) core.Spec { return core.Spec{Volumes: volumes} }

func proposeSpec(name string, spec core.Spec) Proposed {
	return Proposed{Name: name, Action: core.ActionUpdate, Count: 1, Spec: &spec}
}

// wantLeft checks that a change needs an entry in start_without, or none if entry is empty.
func wantLeft(t *testing.T, o *shoptest.Site, entry string, services ...Proposed) {
	t.Helper()
	p := &Proposal{Kind: KindApply, Services: services}
	err := checkDataKept(o.State.View(), p)
	if e, refused := core.AsError(err); refused != (entry != "") ||
		refused && !strings.HasSuffix(e.Hint, `start_without = ["`+entry+`"]`) {
		t.Fatalf("%s with %+v: %+v, want the entry %q", services[0].Name, services[0].Spec.Volumes, e, entry)
	}
	services[0].startWithout = []string{entry}
	if err := checkDataKept(o.State.View(), p); err != nil {
		t.Errorf("with the entry %q: %v", entry, err)
	}
}

func TestAServiceDoesNotStartWithoutItsData(t *testing.T) {
	o := shoptest.Served(t)
	data, host := core.VolumeSpec{Name: "data", Path: "data"}, core.VolumeSpec{
		Name: "host", Path: "host", Source: "/srv/a",
	}
	o.ServeSpec(t, "db", "n1",
		withVolumes(data, host, core.VolumeSpec{Name: "fonts", Path: "fonts", Source: "/fonts", ReadOnly: true}))
	for _, test := range []struct {
		entry string
		next  core.Spec
	}{
		{"", withVolumes(data, host, core.VolumeSpec{Name: "more", Path: "more"})},
		{"", withVolumes(data, core.VolumeSpec{Name: "other", Path: "host", Source: "/srv/a"})},
		{"volume:db/data", withVolumes(host)},
		{"volume:db/data", withVolumes(core.VolumeSpec{Name: "files", Path: "data"}, host)},
		{"volume:db/data", withVolumes(core.VolumeSpec{Name: "data", Path: "data", Source: "/srv/b"}, host)},
		{"path:data", withVolumes(core.VolumeSpec{Name: "data", Path: "var"}, host)},
		{"source:/srv/a", withVolumes(data, core.VolumeSpec{Name: "host", Path: "host", Source: "/srv/b"})},
		{"source:/srv/a", withVolumes(data, core.VolumeSpec{Name: "host", Path: "host"})},
	} {
		wantLeft(t, o, test.entry, proposeSpec("db", test.next))
	}

	o.Write(t, func(tx *state.Tx) { // a rollout without the volume was accepted; a new value of a secret follows it
		state.Revisions.Put(tx, "db/2", core.Revision{Format: core.Format, Service: "db", Number: 2, Spec: withVolumes(host)})
		state.Services.Put(tx, "db", core.Service{Format: core.Format, Name: "db", Revision: 2, Active: 1, Revisions: 2})
	})
	wantLeft(t, o, "", proposeSpec("db", withVolumes(host)))

	o.Write(t, func(tx *state.Tx) {
		state.Services.Delete(tx, "db")
		state.Revisions.Delete(tx, "db/1")
	})
	wantLeft(t, o, "", proposeSpec("db", withVolumes(data)))
	wantLeft(t, o, "volume:db/data", proposeSpec("db", withVolumes(core.VolumeSpec{Name: "files", Path: "data"}, host)))
}

func TestARenamedServiceDoesNotStartEmpty(t *testing.T) {
	o := shoptest.Served(t)
	plain := withVolumes(core.VolumeSpec{Name: "data", Path: "data"})
	routed := plain
	routed.Routes = []core.RouteSpec{{Name: "db", Listen: ":5432"}}
	o.ServeSpec(t, "db", "n1", routed)
	o.ServeSpec(t, "web", "n1", core.Spec{Calls: []core.Call{{Service: "db"}}})
	wantLeft(t, o, "", proposeSpec("pg", plain))
	if warnings := WarnOfLeftData(o.State.View(), &core.Declared{Name: "pg", Spec: plain}); len(warnings) != 1 {
		t.Errorf("the plan of a similar service has the warnings %q", warnings)
	}
	wantLeft(t, o, "volume:db/data", proposeSpec("pg", routed))
	wantLeft(t, o, "volume:db/data", proposeSpec("pg", plain),
		proposeSpec("web", core.Spec{Calls: []core.Call{{Service: "pg"}}}))
	o.Write(t, func(tx *state.Tx) { state.Services.Delete(tx, "db") })
	wantLeft(t, o, "volume:db/data", proposeSpec("pg", plain))
	wantLeft(t, o, "", proposeSpec("pg", plain), proposeSpec("db", plain))
	wantLeft(t, o, "", proposeSpec("pg", withVolumes(core.VolumeSpec{Name: "data", Path: "other"})))
}

func TestADroppedServiceIsAPredecessor(t *testing.T) {
	o := shoptest.Served(t)
	spec := withVolumes(core.VolumeSpec{Name: "data", Path: "data"})
	spec.Project = "shop"
	o.ServeSpec(t, "db", "n1", spec)

	pg := proposeSpec("pg", spec)
	wantLeft(t, o, "", pg)
	pruning := &Proposal{Kind: KindApply, Services: []Proposed{pg}, Prunes: []string{"db"}}
	if checkDataKept(o.State.View(), pruning) == nil {
		t.Error("the successor of a pruned service starts empty")
	}

	pg.adopt = map[string]string{"data": "engine:shop_data"}
	wantLeft(t, o, "volume:db/data", pg)
	wantLeft(t, o, "", pg, proposeSpec("db", spec))
}

func TestAnotherGroupIsAPredecessorUntilItIsDeleted(t *testing.T) {
	for kind, of := range map[string]func(string) core.Spec{
		"project":  func(name string) core.Spec { return core.Spec{Project: name} },
		"ensemble": func(name string) core.Spec { return core.Spec{Ensemble: &core.EnsembleSpec{Name: name}} },
	} {
		o, old, renamed := shoptest.Served(t), of("old"), of("new")
		old.Volumes = []core.VolumeSpec{{Name: "data", Path: "data"}}
		renamed.Volumes = old.Volumes
		o.ServeSpec(t, "db", "n1", old)
		pg := proposeSpec("pg", renamed)
		wantLeft(t, o, "", pg)

		pruning := &Proposal{Kind: KindApply, Services: []Proposed{pg}, Prunes: []string{"db"}}
		if checkDataKept(o.State.View(), pruning) == nil {
			t.Errorf("a renamed %s starts empty", kind)
		}

		o.Write(t, func(tx *state.Tx) { state.Services.Delete(tx, "db") })
		wantLeft(t, o, "", pg)
	}
}
