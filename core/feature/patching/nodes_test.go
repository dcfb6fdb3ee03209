package patching

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/deploytest"
	"github.com/instarhq/instar/core/deploy/nodes"
	"github.com/instarhq/instar/core/state"
)

var ann = core.Meta{Principal: "local:ann", Verb: "test", Reason: "because"}

// newFeature returns the feature over an empty state.
func newFeature(t *testing.T) *Feature {
	t.Helper()
	st := state.New(coretest.NewStore())
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() { _ = st.Run(ctx) })
	t.Cleanup(func() { cancel(); group.Wait() })
	if err := st.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	return &Feature{State: st, Engine: deploy.New(deploytest.Config(st)), Now: time.Now, Voters: deploytest.Voters(st)}
}

// put writes into the state.
func put(t *testing.T, o *Feature, fn func(tx *state.Tx)) {
	t.Helper()
	if _, err := o.State.Update(t.Context(), ann, func(tx *state.Tx) error { fn(tx); return nil }); err != nil {
		t.Fatal(err)
	}
}

// voters are members with machines that need a restart and have a command for it.
func voters(t *testing.T, o *Feature, names ...string) {
	t.Helper()
	put(t, o, func(tx *state.Tx) {
		for _, name := range names {
			state.Members.Put(tx, name, core.Member{Format: 1, Name: name, Role: core.RoleVoter, State: core.MemberActive})
			state.Nodes.Put(tx, name, core.Node{
				Format: 1, Name: name,
				Targets: []core.Target{{Kind: core.DriverTraffic, Driver: "proxy", Name: "local", Healthy: true}},
			})
			state.Machines.Put(tx, name, core.Machine{
				Format: 1, Node: name, Restart: []string{"another kernel"}, Timeout: core.Duration(time.Hour),
			})
		}
	})
}

// A request that can never succeed is refused immediately.
func TestNodesThatCannotBePatched(t *testing.T) {
	o := newFeature(t)
	start := func(names ...string) (core.Patch, error) {
		return o.Start(t.Context(), ann, core.PatchRequest{Nodes: names, AllNodes: len(names) == 0, Run: true})
	}
	put(t, o, func(tx *state.Tx) { state.Nodes.Put(tx, "n1", core.Node{Format: 1, Name: "n1"}) })
	if _, err := start("n1"); core.CodeOf(err) != core.CodeConflict || !strings.Contains(err.Error(), "standalone") {
		t.Errorf("a node without a cluster: %v", err)
	}
	voters(t, o, "n1", "n2")
	if p, err := start(); err != nil || p.State != core.PatchDone ||
		!strings.Contains(p.Nodes[0].Note, "the cluster needs 2") {
		t.Errorf("two voters: %+v, %v", p, err)
	}
	voters(t, o, "n1", "n2", "n3")
	if _, err := start("n4"); !core.IsNotFound(err) {
		t.Errorf("no such node: %v", err)
	}
	put(t, o, func(tx *state.Tx) {
		for _, name := range []string{"n1", "n2", "n3"} {
			state.Machines.Put(tx, name, core.Machine{Format: 1, Node: name})
		}
	})
	if _, err := start(); !core.IsNotFound(err) || !strings.Contains(err.Error(), "needs a restart") {
		t.Errorf("no node needs it: %v", err)
	}
	if p, err := start("n2"); err != nil || p.Nodes[0].State != core.StepRefused ||
		!strings.Contains(p.Nodes[0].Note, "maintenance { command") {
		t.Errorf("without a command: %+v, %v", p, err)
	}
}

func TestPlanOfNodesSaysWhyOneWouldWait(t *testing.T) {
	o := newFeature(t)
	voters(t, o, "n1", "n2", "n3")
	put(t, o, func(tx *state.Tx) {
		state.NodeStatuses.Put(tx, "n3", core.NodeStatus{Format: 1, State: core.NodeDown})
	})
	p, err := o.Start(t.Context(), ann, core.PatchRequest{Nodes: []string{"n2"}})
	if err != nil || !strings.HasPrefix(p.Nodes[0].Note, "it would wait: ") {
		t.Errorf("%+v, %v", p, err)
	}
}

// A node that the cluster needs stays in service. The patch has the reason.
func TestNodesThatCannotBeSpared(t *testing.T) {
	o := newFeature(t)
	voters(t, o, "n1", "n2", "n3")
	for name, c := range map[string]struct {
		change func(tx *state.Tx)
		want   string
	}{
		"a voter is down": {func(tx *state.Tx) {
			state.NodeStatuses.Put(tx, "n3", core.NodeStatus{
				Format: 1, Node: "n3", State: core.NodeDown, Since: time.Unix(0, 0),
			})
		}, "only 1 of 3 voters would answer"},
		"a route": {func(tx *state.Tx) {
			state.Routes.Put(tx, "edge", core.Route{
				Format: 1, Name: "edge", Spec: core.RouteSpec{Name: "edge", Driver: "proxy", Target: "public"},
			})
			state.Nodes.Put(tx, "n2", core.Node{
				Format: 1, Name: "n2",
				Targets: []core.Target{{Kind: core.DriverTraffic, Driver: "proxy", Name: "public", Healthy: true}},
			})
		}, "no other node carries route edge"},
		"data": {func(tx *state.Tx) {
			state.Revisions.Put(tx, "redis/1", core.Revision{
				Format: 1, Service: "redis", Number: 1, Spec: core.Spec{Volumes: []core.VolumeSpec{{Name: "data", Path: "data"}}},
			})
			state.Volumes.Put(tx, "redis/data", core.Volume{Format: 1, Service: "redis", Name: "data", Node: "n2", Number: 1})
			state.Instances.Put(tx, "redis-a", core.Instance{
				Format: 1, ID: "redis-a", Service: "redis", Revision: 1, Node: "n2", Desired: core.DesiredRun,
			})
		}, "service redis cannot leave node n2, as its volume redis/data is there"},
		"a constraint": {func(tx *state.Tx) {
			only := []core.Constraint{{Attribute: "node.name", Operator: "=", Values: []string{"n2"}}}
			spec := core.Spec{Constraints: only}
			spec.Compute.Driver = "process"
			state.Nodes.Put(tx, "n3", core.Node{
				Format: 1, Name: "n3",
				Targets: []core.Target{{Kind: core.DriverCompute, Driver: "process", Name: "local", Healthy: true}},
			})
			state.Services.Put(tx, "redis", core.Service{Format: 1, Name: "redis", Active: 2})
			state.Revisions.Put(tx, "redis/2", core.Revision{Format: 1, Service: "redis", Number: 2, Spec: spec})
			state.Instances.Put(tx, "redis-a", core.Instance{
				Format: 1, ID: "redis-a", Service: "redis", Revision: 2, Node: "n2", Desired: core.DesiredRun,
			})
		}, "service redis cannot leave node n2, as no other node matches"},
		"another patch": {func(tx *state.Tx) {
			state.Patches.Put(tx, "other", core.Patch{
				Format: 1, ID: "other", State: core.PatchRunning, Nodes: []core.PatchNode{{Node: "n1", State: core.StepUpdating}},
			})
		}, "patch other has node n1 out of service"},
	} {
		put(t, o, func(tx *state.Tx) {
			if why := o.reasonToWait(tx, &core.Patch{ID: "p"}, "n2"); why != "" {
				t.Errorf("before %s: %s", name, why)
			}
			c.change(tx)
			if why := o.reasonToWait(tx, &core.Patch{ID: "p"}, "n2"); !strings.Contains(why, c.want) {
				t.Errorf("%s: %q, not %q", name, why, c.want)
			}
			state.NodeStatuses.Delete(tx, "n3")
			state.Routes.Delete(tx, "edge")
			state.Instances.Delete(tx, "redis-a")
			state.Patches.Delete(tx, "other")
		})
	}
}

// advanceTo advances a patch until its first node has a state.
func advanceTo(t *testing.T, o *Feature, id string, want core.PatchStepState) {
	t.Helper()
	if _, err := o.advance(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	if p, _ := state.Patches.Get(o.State.View(), id); p.Nodes[0].State != want {
		t.Fatalf("not %s: %+v", want, p.Nodes[0])
	}
}

// The flags of `patch run` also apply to a plan, and to a patch that waits.
func TestOptionsOfAPlannedPatch(t *testing.T) {
	o := newFeature(t)
	voters(t, o, "n1", "n2", "n3")
	put(t, o, func(tx *state.Tx) {
		state.Routes.Put(tx, "edge", core.Route{
			Format: 1, Name: "edge", Spec: core.RouteSpec{Name: "edge", Driver: "proxy", Target: "public"},
		})
		state.Nodes.Put(tx, "n2", core.Node{
			Format: 1, Name: "n2",
			Targets: []core.Target{{Kind: core.DriverTraffic, Driver: "proxy", Name: "public", Healthy: true}},
		})
	})
	p, err := o.Start(t.Context(), ann, core.PatchRequest{Nodes: []string{"n2"}})
	if err != nil {
		t.Fatal(err)
	}
	p, err = o.Run(t.Context(), ann, p.ID, core.PatchOptions{AnyTime: true})
	if err != nil {
		t.Fatal(err)
	}
	advanceTo(t, o, p.ID, core.StepReady)
	p, err = o.Run(t.Context(), ann, p.ID, core.PatchOptions{Interrupt: true})
	if err != nil || !p.AnyTime {
		t.Fatalf("%+v, %v", p, err)
	}
	advanceTo(t, o, p.ID, core.StepDraining)
}

// A node gets no instances while its command may restart the machine. If an operator drains it meanwhile, it stays
// drained.
func TestDrainDuringAPatch(t *testing.T) {
	o := newFeature(t)
	voters(t, o, "n1", "n2", "n3")
	p, err := o.Start(t.Context(), ann, core.PatchRequest{Nodes: []string{"n2"}, Run: true})
	if err != nil {
		t.Fatal(err)
	}
	advanceTo(t, o, p.ID, core.StepDraining)
	advanceTo(t, o, p.ID, core.StepUpdating)
	drains := &nodes.Commands{Engine: o.Engine, Now: o.Now}
	if _, err := drains.DrainNode(t.Context(), ann, "n2", true); core.CodeOf(err) != core.CodeConflict ||
		!strings.Contains(err.Error(), "may restart") {
		t.Errorf("undo: %v", err)
	}
	if _, err := drains.DrainNode(t.Context(), core.Meta{Principal: "bob", Verb: "node.drain", Reason: "a bad disk"},
		"n2", false); err != nil {
		t.Fatal(err)
	}
	put(t, o, func(tx *state.Tx) {
		state.Machines.Put(tx, "n2", core.Machine{
			Format: 1, Node: "n2", Run: &core.MachineRun{Patch: p.ID, Ended: time.Now()},
		})
	})
	advanceTo(t, o, p.ID, core.StepPatched)
	if m, _ := state.Members.Get(o.State.View(), "n2"); m.Drain == nil || m.Drain.Reason != "a bad disk" {
		t.Errorf("the drain is %+v", m.Drain)
	}
}

// A patch ends its own drain, whatever its reason says. It leaves that of an operator who has copied the reason.
func TestPatchKnowsItsDrain(t *testing.T) {
	for name, c := range map[string]struct {
		change     func(*core.Drain)
		isOperator bool
	}{
		"other words":     {change: func(d *core.Drain) { d.Reason = "plum ladder violet" }},
		"leader of 1.0.0": {change: func(d *core.Drain) { d.Purpose, d.Patch = "", "" }},
		"imitation":       {change: func(*core.Drain) {}, isOperator: true},
	} {
		o := newFeature(t)
		voters(t, o, "n1", "n2", "n3")
		p, err := o.Start(t.Context(), ann, core.PatchRequest{Nodes: []string{"n2"}, Run: true})
		if err != nil {
			t.Fatal(err)
		}
		advanceTo(t, o, p.ID, core.StepDraining)
		advanceTo(t, o, p.ID, core.StepUpdating)

		if c.isOperator {
			meta := core.Meta{Principal: "bob", Verb: "node.drain", Reason: "patch " + p.ID}
			drains := &nodes.Commands{Engine: o.Engine, Now: o.Now}
			if _, err := drains.DrainNode(t.Context(), meta, "n2", false); err != nil {
				t.Fatal(err)
			}
		}
		put(t, o, func(tx *state.Tx) {
			m, _ := state.Members.Get(tx, "n2")
			m.Drain = new(*m.Drain)
			c.change(m.Drain)
			state.Members.Put(tx, "n2", m)
			state.Machines.Put(tx, "n2", core.Machine{
				Format: 1, Node: "n2", Run: &core.MachineRun{Patch: p.ID, Ended: time.Now()},
			})
		})

		advanceTo(t, o, p.ID, core.StepPatched)
		if m, _ := state.Members.Get(o.State.View(), "n2"); (m.Drain != nil) != c.isOperator {
			t.Errorf("%s: the drain is %+v", name, m.Drain)
		}
	}
}
