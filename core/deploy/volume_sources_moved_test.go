package deploy

import (
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// checkAsBlogger checks the sources of a change by a token for blog*.
func (o *Engine) checkAsBlogger(t *testing.T, service proposed) error {
	ctx := identity.WithCaller(t.Context(), identity.Caller{Role: core.AccessDeployer, Services: []string{"blog*"}})
	return checkSharedSources(o.state.View(), &proposal{kind: kindApply, requester: requesterOf(ctx, core.Meta{}), services: []proposed{service}})
}

func TestConstraintsDoNotLeadToAForeignSource(t *testing.T) {
	o := served(t)
	o.write(t, func(tx *state.Tx) {
		for _, name := range []string{"n1", "n2"} {
			target := core.Target{Kind: core.DriverCompute, Driver: "process", Name: "local", Scope: core.ScopeNode, Healthy: true}
			state.Nodes.Put(tx, name, core.Node{Format: core.Format, Name: name, Targets: []core.Target{target}})
		}
	})
	reader := func(node string) core.Spec {
		s := withVolumes(core.VolumeSpec{Name: "data", Path: "data", Source: "/srv/money", ReadOnly: true})
		s.Compute.Driver = "process"
		s.Constraints = []core.Constraint{{Attribute: "node.name", Operator: core.ConstraintEqual, Values: []string{node}}}
		return s
	}
	o.serveSpec(t, "money", "n1", withVolumes(core.VolumeSpec{Name: "data", Path: "data", Source: "/srv/money"}))
	o.serveSpec(t, "blog", "n2", reader("n2"))
	if err := o.checkAsBlogger(t, proposeSpec("blog", reader("n2"))); err != nil {
		t.Errorf("it stays on its node: %v", err)
	}
	if err := o.checkAsBlogger(t, proposeSpec("blog", reader("n1"))); core.CodeOf(err) != core.CodeDenied {
		t.Errorf("it moves to the node of the other service: %v", err)
	}
}

func TestDataThatAServiceHasLeftStaysItsOwn(t *testing.T) {
	o := served(t)
	withData := withVolumes(core.VolumeSpec{Name: "data", Path: "data", Source: "/srv/money"})
	o.serveSpec(t, "money", "n1", withData)
	o.serveSpec(t, "money", "n1", core.Spec{})
	if err := o.checkAsBlogger(t, proposeSpec("blog", withData)); core.CodeOf(err) != core.CodeDenied {
		t.Errorf("the error is %v", err)
	}
}
