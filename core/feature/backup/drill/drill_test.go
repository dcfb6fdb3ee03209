package drill

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

// restored returns a state in which each service serves, and has begun a rollout.
func restored(t *testing.T, specs map[string]core.Spec) *state.State {
	t.Helper()
	s := state.New(coretest.NewStore())
	go func() { _ = s.Run(t.Context()) }() // ends with the test
	_, err := s.Update(t.Context(), Meta, func(tx *state.Tx) error {
		for name, spec := range specs {
			if spec.Compute.Driver == "" {
				spec.Compute.Driver = "process"
			}
			state.Services.Put(tx, name, core.Service{Format: 1, Name: name, Count: 3, Active: 1, Revision: 2, Rollouts: 2})
			state.Revisions.Put(tx, name+"/1", core.Revision{Format: 1, Service: name, Number: 1, Spec: spec})
			state.Rollouts.Put(tx, name+"/2", core.Rollout{Format: 1, Service: name, Number: 2, Phase: core.RolloutCanary})
			state.Volumes.Put(tx, name+"/data", core.Volume{Format: 1, Service: name, Name: "data", Node: "n1", Number: 1})
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestPlanNamesWhatItCannotTest(t *testing.T) {
	container := func(config string) core.Spec {
		return core.Spec{Compute: core.Compute{Driver: "docker", Config: json.RawMessage(config)}}
	}
	source := func(path string, readOnly bool) core.Spec {
		return core.Spec{Volumes: []core.VolumeSpec{{Name: "data", Source: path, ReadOnly: readOnly}}}
	}
	for want, spec := range map[string]core.Spec{
		"not tested: a sandbox cannot run the driver libvirt": {Compute: core.Compute{Driver: "libvirt"}},
		"not tested: its privileges":                          container(`{"privileged":true}`),
		"not tested: its privileges could":                    container(`{"cap_add":["cap_sys_time"]}`),
		"not tested: a sandbox has no devices":                container(`{"devices":["/dev/sda"]}`),
		"not tested: its privileges could change":             container(`{"host_namespaces":["uts"]}`),
		"not tested: its privileges could change this":        container(`{"node_files":["/usr:/host:ro"]}`),
		"not tested: drills of this version do not know":      container(`{"of_a_later_version":true}`),
		"; it ran with 1 of 3 instances; it ran without its":  {},
		"failed: the backup lacks volume db/data":             source("/usr", false),
		"not tested: it reads /no/such":                       source("/no/such", true),
		"; it reads /usr of this machine":                     source("/usr", true),
		"; the driver haproxy is not tested":                  {Routes: []core.RouteSpec{{Driver: "haproxy"}}},
	} {
		plan := NewPlan(restored(t, map[string]core.Spec{"db": spec}).View(), &Order{Drivers: bundled(t)})
		if got := plan["db"].Text(); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestTamedStateBeginsNothing(t *testing.T) {
	data := []core.VolumeSpec{{Name: "data"}}
	s := restored(t, map[string]core.Spec{
		"web":   {DependsOn: []string{"db"}},
		"db":    {Volumes: data, Calls: []core.Call{{Service: "web"}}},
		"other": {Volumes: data, Tasks: []core.TaskSpec{{Name: "mail", Schedule: "* * * * *"}}},
	})
	order := &Order{Drivers: bundled(t)}
	order.Services = []string{"web"}
	plan := NewPlan(s.View(), order)
	if got := fmt.Sprint(len(plan), plan.Awaited(plan["web"]), plan.Awaited(plan["db"])); got != "2 [db] []" {
		t.Errorf("the number of services, and what web and db wait for: %s", got)
	}

	if err := plan.Tame(t.Context(), s, order.Drivers, nil); err != nil {
		t.Fatal(err)
	}
	v := s.View()
	if kept := slices.Sorted(maps.Keys(maps.Collect(state.Volumes.All(v)))); !slices.Equal(kept, []string{"db/data"}) {
		t.Errorf("the volumes are %v", kept)
	}
	svc, _ := state.Services.Get(v, "other")
	revision, _ := state.Revisions.Get(v, "other/1")
	rollout, _ := state.Rollouts.Get(v, "other/2")
	got := fmt.Sprint(svc.Count, svc.Revision, rollout.Phase.Over(), revision.Spec.Tasks[0].Schedule)
	if got != "0 1 true" {
		t.Errorf("its count, its revision, whether its rollout is over, and its schedule: %s", got)
	}
}

func TestUntestedNeverPasses(t *testing.T) {
	db := core.ServiceDrill{Service: "db", Outcome: core.DrillPassed}
	vm := core.ServiceDrill{Service: "vm", Outcome: core.DrillUntested}
	for _, c := range []struct {
		required []string
		results  []core.ServiceDrill
		isGood   bool
	}{
		{nil, []core.ServiceDrill{db, vm}, true},
		{[]string{"vm"}, []core.ServiceDrill{db, vm}, false},
		{nil, []core.ServiceDrill{vm}, false},
	} {
		result, err := Verdict(c.required, &core.DrillReport{Services: c.results})
		if (err == nil) != c.isGood || !strings.Contains(fmt.Sprint(result, err), "not tested: vm") {
			t.Errorf("%+v: %q, %v", c, result, err)
		}
	}
}

func TestShortenLeavesNoHalfQuotation(t *testing.T) {
	failure := &core.Failure{Message: "500" + core.Excerpt(strings.Repeat("private ", maxText))}
	shorten(&core.DrillReport{Services: []core.ServiceDrill{{Outcome: core.DrillFailed, Failure: failure}}})
	if failure.Message != "500" {
		t.Errorf("got %q", failure.Message)
	}
}
