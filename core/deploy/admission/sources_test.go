package admission

import (
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/shoptest"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

func TestSourcesOfOtherServices(t *testing.T) {
	o := shoptest.Served(t)
	at := func(source string, shared bool) core.Spec {
		return withVolumes(core.VolumeSpec{Name: "data", Path: "data", Source: source, Shared: shared})
	}
	o.ServeSpec(t, "money", "n1", at("/srv/money", false))
	o.ServeSpec(t, "pictures", "n1", at("/srv/pictures", true))
	o.ServeSpec(t, "pg", "n1", at("engine:pg", false))
	o.ServeSpec(t, "blog-old", "n1", at("/srv/money/old", false))
	o.ServeSpec(t, "blog-far", "n2", at("/far", false))
	o.ServeSpec(t, "deleted", "n1", at("/srv/deleted", false))
	o.Write(t, func(tx *state.Tx) { state.Services.Delete(tx, "deleted") })
	admin := identity.Caller{Role: core.AccessAdmin}
	deployer := identity.Caller{Role: core.AccessDeployer, Services: []string{"blog*"}}
	for _, test := range []struct {
		caller   identity.Caller
		services []Proposed
		want     core.Code
	}{
		{admin, []Proposed{proposeSpec("blog", at("/srv/money", false))}, core.CodeConflict},
		{admin, []Proposed{proposeSpec("blog", at("/srv", true))}, core.CodeConflict},
		{admin, []Proposed{proposeSpec("blog", at("/srv/money/x", true))}, core.CodeConflict},
		{admin, []Proposed{proposeSpec("blog", at("/srv/pictures", false))}, core.CodeConflict},
		{admin, []Proposed{proposeSpec("blog", at("engine:pg", false))}, core.CodeConflict},
		{admin, []Proposed{proposeSpec("a", at("/new", false)), proposeSpec("b", at("/new", false))}, core.CodeConflict},
		{admin, []Proposed{proposeSpec("blog", at("/srv/pictures", true))}, ""},
		{admin, []Proposed{proposeSpec("blog", at("/srv/deleted", false))}, ""},
		{deployer, []Proposed{proposeSpec("blog", at("/srv/pictures", true))}, core.CodeDenied},
		{deployer, []Proposed{proposeSpec("blog", at("/srv/deleted", false))}, core.CodeDenied},
		{deployer, []Proposed{proposeSpec("blog", at("/srv/money2", false))}, ""},
		{deployer, []Proposed{proposeSpec("blog-old", at("/srv/money/old", false))}, ""},
		{deployer, []Proposed{proposeSpec("blog-old", at("/srv/money", false))}, core.CodeDenied},
		{deployer, []Proposed{proposeSpec("blog-far", at("/srv/money", false))}, ""},
	} {
		p := &Proposal{
			Kind: KindApply, Requester: RequesterOf(identity.WithCaller(t.Context(), test.caller), core.Meta{}),
			Services: test.services,
		}
		if err := checkSharedSources(o.State.View(), p); core.CodeOf(err) != test.want {
			t.Errorf("%s applies %s with %+v: %v, want %q",
				test.caller.Role, test.services[0].Name, test.services[0].Spec.Volumes, err, test.want)
		}
	}
}

// checkAsBlogger checks the sources of a change by a token for blog*.
func checkAsBlogger(t *testing.T, e *shoptest.Site, service Proposed) error {
	ctx := identity.WithCaller(t.Context(), identity.Caller{Role: core.AccessDeployer, Services: []string{"blog*"}})
	return checkSharedSources(e.State.View(), &Proposal{
		Kind: KindApply, Requester: RequesterOf(ctx, core.Meta{}), Services: []Proposed{service},
	})
}

func TestConstraintsDoNotLeadToAForeignSource(t *testing.T) {
	o := shoptest.Served(t)
	o.Write(t, func(tx *state.Tx) {
		for _, name := range []string{"n1", "n2"} {
			target := core.Target{
				Kind: core.DriverCompute, Driver: "process", Name: "local", Scope: core.ScopeNode, Healthy: true,
			}
			state.Nodes.Put(tx, name, core.Node{Format: core.Format, Name: name, Targets: []core.Target{target}})
		}
	})
	reader := func(node string) core.Spec {
		s := withVolumes(core.VolumeSpec{Name: "data", Path: "data", Source: "/srv/money", ReadOnly: true})
		s.Compute.Driver = "process"
		s.Constraints = []core.Constraint{{Attribute: "node.name", Operator: core.ConstraintEqual, Values: []string{node}}}
		return s
	}
	o.ServeSpec(t, "money", "n1", withVolumes(core.VolumeSpec{Name: "data", Path: "data", Source: "/srv/money"}))
	o.ServeSpec(t, "blog", "n2", reader("n2"))
	if err := checkAsBlogger(t, o, proposeSpec("blog", reader("n2"))); err != nil {
		t.Errorf("it stays on its node: %v", err)
	}
	if err := checkAsBlogger(t, o, proposeSpec("blog", reader("n1"))); core.CodeOf(err) != core.CodeDenied {
		t.Errorf("it moves to the node of the other service: %v", err)
	}
}

func TestDataThatAServiceHasLeftStaysItsOwn(t *testing.T) {
	o := shoptest.Served(t)
	withData := withVolumes(core.VolumeSpec{Name: "data", Path: "data", Source: "/srv/money"})
	o.ServeSpec(t, "money", "n1", withData)
	o.ServeSpec(t, "money", "n1", core.Spec{})
	if err := checkAsBlogger(t, o, proposeSpec("blog", withData)); core.CodeOf(err) != core.CodeDenied {
		t.Errorf("the error is %v", err)
	}
}
