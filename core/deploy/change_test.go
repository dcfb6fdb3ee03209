package deploy

import (
	"context"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/shoptest"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// answeringNodes has the answer of each node to every declaration.
type answeringNodes struct {
	pinned
	answers map[string]core.Code
}

func (n answeringNodes) CheckWorkload(_ context.Context, node, _ string, _ *core.Spec) error {
	if code := n.answers[node]; code != "" {
		return core.Errorf(code, "not on %s", node)
	}
	return nil
}

func TestPlanAsksTheTargetsThatCouldRunAService(t *testing.T) {
	o := served(t)
	_, err := o.state.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		for _, name := range []string{"n1", "n2"} {
			target := core.Target{
				Kind: core.DriverCompute, Driver: "process", Name: "local", Scope: core.ScopeNode, Healthy: true,
			}
			state.Nodes.Put(tx, name, core.Node{Format: core.Format, Name: name, Targets: []core.Target{target}})
			state.Drivers.Put(tx, core.DriverID(name, core.DriverCompute, "process"), core.Driver{
				Format: core.Format, Node: name, Kind: core.DriverCompute, Name: "process",
				Capabilities: []string{string(sdk.CapCheck)},
			})
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	onSecond := shoptest.Declare("three")
	onSecond.Spec.Constraints = []core.Constraint{
		{Attribute: "node.name", Operator: core.ConstraintEqual, Values: []string{"n2"}},
	}
	for name, c := range map[string]struct {
		declared      core.Declared
		first, second core.Code
		refusal       string
	}{
		"all refuse":                {shoptest.Declare("three"), core.CodeInvalid, core.CodeInvalid, "not on n1"},
		"one allows it":             {shoptest.Declare("three"), core.CodeInvalid, "", ""},
		"one does not answer":       {shoptest.Declare("three"), core.CodeInvalid, core.CodeUnavailable, ""},
		"the only possible refuses": {onSecond, "", core.CodeInvalid, "not on n2"},
		"it serves already":         {shoptest.Declare("two"), core.CodeInvalid, core.CodeInvalid, ""},
	} {
		o.drivers = answeringNodes{answers: map[string]core.Code{"n1": c.first, "n2": c.second}}
		c.declared.Spec = spec.Complete(&c.declared.Spec, o.schemas)
		err := o.checkWorkloads(t.Context(), o.state.View(), core.Set{Services: []core.Declared{c.declared}}, nil)
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: got %v, want %q", name, err, c.refusal)
		}
	}
}

func TestPlanIsRefusedUntilARecoveryIsApproved(t *testing.T) {
	o, meta := served(t), core.Meta{Principal: "test", Verb: "test"}
	_, err := o.state.Update(t.Context(), meta, func(tx *state.Tx) error {
		state.Recoveries.Put(tx, core.RecoveryObject, core.Recovery{Format: core.Format})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	next := shoptest.Declare("three")
	next.Spec.Artifact.Digest = ""
	if _, err := o.Plan(t.Context(), meta, core.Set{Services: []core.Declared{next}}); !core.IsConflict(err) {
		t.Errorf("plan: %v", err)
	}
	if _, err := o.Preview(t.Context(), returnOfShop(meta)); !core.IsConflict(err) {
		t.Errorf("plan of a return: %v", err)
	}
}

func TestPlanWarnsOfErrorsThatHAProxyCannotSee(t *testing.T) {
	o := served(t)
	limited, compared := core.RolloutSpec{MaxErrorRate: 0.1}, &core.AnalysisSpec{Errors: 0.005}
	const grpc = `{"http2": true}`
	for name, c := range map[string]struct {
		driver, config string
		rollout        core.RolloutSpec
		warns          bool
	}{
		"max_error_rate": {"haproxy", grpc, limited, true},
		"an analysis":    {"haproxy", grpc, core.RolloutSpec{Analysis: compared}, true},
		"an analysis of a step": {
			"haproxy", grpc, core.RolloutSpec{Canary: []core.CanaryStep{{Weight: 5, Analysis: compared}}}, true,
		},
		"errors are not compared": {"haproxy", grpc, core.RolloutSpec{Analysis: &core.AnalysisSpec{Errors: -1}}, false},
		"nothing is judged":       {"haproxy", grpc, core.RolloutSpec{}, false},
		"HTTP/1.1":                {"haproxy", `{"http2": false}`, limited, false},
		"the proxy":               {"proxy", grpc, limited, false},
	} {
		d := shoptest.Declare("three")
		d.Spec.Rollout = c.rollout
		d.Spec.Routes = []core.RouteSpec{
			{Name: "web", Driver: c.driver, Protocol: core.ProtocolHTTP, Config: []byte(c.config)},
		}
		plan, err := o.planService(o.state.View(), &d)
		if err != nil || strings.Contains(strings.Join(plan.Warnings, "\n"), `route "web" lacks gRPC calls`) != c.warns {
			t.Errorf("%s: the warnings are %q (%v)", name, plan.Warnings, err)
		}
	}
}

// A feature cannot skip the rights of the caller: neither with a set that is not complete, nor with a derived one.
func TestNoChangeLeavesTheScopeOfItsCaller(t *testing.T) {
	e := served(t)
	blogger := identity.Caller{Principal: "token:blog", Role: core.AccessDeployer, Services: []string{"blog"}}
	ctx, meta := identity.WithCaller(t.Context(), blogger), core.VerbServiceApply.By(blogger.Principal, "")
	set := core.Set{Services: []core.Declared{shoptest.Declare("three")}}
	for _, derived := range []bool{false, true} {
		_, err := e.Submit(ctx, Change{Meta: meta, Set: set, Derived: derived})
		if core.CodeOf(err) != core.CodeDenied {
			t.Errorf("derived %t: %v", derived, err)
		}
	}
	if _, err := e.Restart(ctx, meta, "shop"); core.CodeOf(err) != core.CodeDenied {
		t.Errorf("a command on the service: %v", err)
	}
	_, err := e.Execute(ctx, meta, func(tx *state.Tx) (core.Applied, error) {
		return e.SubmitIn(ctx, tx, Change{Meta: meta, Set: set})
	})
	if core.CodeOf(err) != core.CodeInternal {
		t.Errorf("a change that is not complete: %v", err)
	}
}

// A replay of policies finds a new count only by the verb, so another verb must not scale.
func TestOnlyDeclaredVerbsScale(t *testing.T) {
	_, err := served(t).Scale(t.Context(), core.VerbServiceRestart.By("local:ann", ""), "shop", 3)
	if core.CodeOf(err) != core.CodeInternal {
		t.Errorf("got %v", err)
	}
}
