package shutdown

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

func instancesOf(ids string) (instances []instance) {
	for id := range strings.FieldsSeq(ids) {
		service, _, _ := strings.Cut(id, "-")
		instances = append(instances, instance{id: id, service: service})
	}
	return instances
}

func TestOrder(t *testing.T) {
	for name, c := range map[string]struct {
		calls     state.Calls
		ids, want string
	}{
		"no calls":             {nil, "a-1 b-1", "a, b"},
		"a chain":              {state.Calls{"web": {"api"}, "api": {"db"}}, "api-1 db-1 web-1 web-2", "web; api; db"},
		"through another node": {state.Calls{"web": {"api"}, "api": {"db"}}, "db-1 web-1", "web; db"},
		"the longer path":      {state.Calls{"web": {"api", "db"}, "api": {"db"}}, "api-1 db-1 web-1", "web; api; db"},
		"itself":               {state.Calls{"web": {"web", "db"}}, "db-1 web-1", "web; db"},
		"a cycle": {
			state.Calls{"web": {"a"}, "a": {"b"}, "b": {"a", "db"}}, "a-1 b-1 db-1 web-1", "web; a, b; db",
		},
		"tasks first": {state.Calls{"web": {"db"}}, "db-1 db-task-1 web-1", "tasks of db; web; db"},
	} {
		var got []string
		for _, group := range (&order{Calls: c.calls}).groups(instancesOf(c.ids)) {
			got = append(got, servicesOf(group))
		}
		if text := strings.Join(got, "; "); text != c.want {
			t.Errorf("%s: %s, want %s", name, text, c.want)
		}
	}
}

// A caller that does not end leaves the next group its share of the time, and is named.
func TestSlowCallerDoesNotUseUpTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began, signalled := time.Now(), time.Duration(0)
		s := &stopper{order: order{Calls: state.Calls{"web": {"db"}}}, say: func(string) {}}
		err := s.stopAll(ctx, instancesOf("db-1 web-1"), func(context.Context, []instance) {},
			func(ctx context.Context, inst instance) error {
				if inst.service == "db" {
					signalled = time.Since(began)
					return nil
				}
				<-ctx.Done()
				return ctx.Err()
			})
		if signalled != 30*time.Second || err == nil || !strings.HasPrefix(err.Error(), "instance web-1 has not stopped") {
			t.Errorf("db got its signal after %s: %v", signalled, err)
		}
	})
}

// viewOf returns a state in which n1 shuts down with the instance web-1, after some changes.
func viewOf(t *testing.T, changes ...func(*state.Tx)) *state.View {
	t.Helper()
	s := state.New(coretest.NewStore())
	var group sync.WaitGroup
	group.Go(func() { _ = s.Run(t.Context()) })
	t.Cleanup(group.Wait)
	if err := s.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, err := s.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		voter("n1", &core.Shutdown{})(tx)
		placed("web-1", "n1", nil)(tx)
		for _, change := range changes {
			change(tx)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return s.View()
}

func voter(name string, shutdown *core.Shutdown) func(*state.Tx) {
	return func(tx *state.Tx) {
		state.Nodes.Put(tx, name, core.Node{Format: core.Format, Name: name, Shutdown: shutdown})
		state.Members.Put(tx, name, core.Member{
			Format: core.Format, Name: name, Role: core.RoleVoter, State: core.MemberActive,
		})
	}
}

// placed adds a healthy instance of web, which edit may change.
func placed(id, node string, edit func(*core.Instance, *core.InstanceStatus)) func(*state.Tx) {
	return func(tx *state.Tx) {
		inst := core.Instance{
			Format: core.Format, ID: id, Service: "web", Node: node, Driver: "process", Target: "local",
			Desired: core.DesiredRun,
		}
		status := core.InstanceStatus{
			Format: core.Format, ID: id, Service: "web", Node: node, Phase: core.InstanceRunning, Verified: true,
		}
		if edit != nil {
			edit(&inst, &status)
		}
		state.Instances.Put(tx, id, inst)
		state.InstanceStatuses.Put(tx, id, status)
	}
}

func shared(tx *state.Tx) {
	lease := core.Lease{Format: core.Format, Kind: "compute", Driver: "process", Target: "local", Node: "n1"}
	state.Leases.Put(tx, core.LeaseID(core.DriverCompute, "process", "local"), lease)
}

func TestHandover(t *testing.T) {
	type changes = []func(*state.Tx)
	stays, leaves := voter("n2", nil), voter("n2", &core.Shutdown{})
	starts := placed("web-2", "n2", func(_ *core.Instance, s *core.InstanceStatus) { s.Verified = false })
	drains := placed("web-1", "n1", func(i *core.Instance, _ *core.InstanceStatus) { i.Desired = core.DesiredDrain })
	task := placed("web-task-1", "n1", func(i *core.Instance, _ *core.InstanceStatus) { i.Run = "web/migrate/1" })
	for name, c := range map[string]struct {
		changes changes
		want    string // what it waits for, whether instances may move, and the next leader
	}{
		"a single node":        {nil, `"" false ""`},
		"no room, or not yet":  {changes{stays}, `"" true "n2"`},
		"a replacement starts": {changes{stays, starts}, `"instances that start on other nodes" true "n2"`},
		"it drains":            {changes{stays, drains}, `"instances that drain" true "n2"`},
		"all shut down":        {changes{leaves, starts}, `"" false ""`},
		"a shared target":      {changes{stays, starts, shared}, `"" false "n2"`},
		"a migration":          {changes{task}, `"the end of task web/migrate/1" true ""`},
	} {
		t.Run(name, func(t *testing.T) {
			view := viewOf(t, c.changes...)
			what, mayMove := moving(view, "n1")
			if got := fmt.Sprintf("%q %t %q", what, mayMove, append(state.Successors(view, "n1"), "")[0]); got != c.want {
				t.Errorf("%s, want %s", got, c.want)
			}
		})
	}
}

// member adds the member of the ensemble db on the node with the same number.
func member(number int, isReady bool) func(*state.Tx) {
	name := core.EnsembleMemberName("db", number)
	return func(tx *state.Tx) {
		state.Services.Put(tx, name, core.Service{Format: core.Format, Name: name, Count: 1, Active: 1})
		state.Revisions.Put(tx, core.RevisionID(name, 1), core.Revision{
			Format: core.Format, Service: name, Number: 1, Spec: core.Spec{Ensemble: &core.EnsembleSpec{Name: "db", Size: 3}},
		})
		placed(name+"-a", fmt.Sprint("n", number), func(i *core.Instance, s *core.InstanceStatus) {
			i.Service, i.Revision, s.Service, s.Healthy, s.Ready = name, 1, name, true, isReady
		})(tx)
	}
}

func TestShutdownTakesItsTurn(t *testing.T) {
	for name, c := range map[string]struct {
		own, other bool
		ofOther    *core.Shutdown
		waits      bool
	}{
		"all are ready":              {own: true, other: true},
		"another member restarts":    {own: true, waits: true},
		"its own member is no help":  {other: true},
		"the other will not be back": {own: true, ofOther: &core.Shutdown{}},
	} {
		view := viewOf(t, voter("n2", c.ofOther), voter("n3", nil), member(1, c.own), member(2, c.other), member(3, true))
		if what, _ := moving(view, "n1"); strings.HasPrefix(what, "db-2") != c.waits {
			t.Errorf("%s: it waits for %q", name, what)
		}
	}
}

// A request that an older version has left in the data directory stops no instance that was created afterwards.
func TestStoppedBy(t *testing.T) {
	deadline := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	view := viewOf(t, placed("web-2", "n2", nil),
		placed("web-3", "n1", func(i *core.Instance, _ *core.InstanceStatus) { i.Created = deadline.Add(time.Second) }),
		placed("web-task-1", "n1", func(i *core.Instance, _ *core.InstanceStatus) { i.Run = "web/migrate/1" }))
	got := slices.Sorted(maps.Keys(stoppedBy(view, "n1", deadline, map[string]bool{"web-0": true})))
	if !slices.Equal(got, []string{"web-1"}) {
		t.Errorf("stopped: %v", got)
	}
}
