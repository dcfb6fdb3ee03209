package deploy

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// pinned pins every artifact.
type pinned struct{}

func (pinned) Resolve(_ context.Context, _ core.Compute, a core.Artifact) (core.Artifact, error) {
	a.Digest = core.DigestBytes([]byte(a.Source))
	return a, nil
}

func (pinned) Signatures(context.Context, core.Compute, core.Artifact) ([]core.Signature, error) {
	return nil, nil
}

func (pinned) CheckWorkload(context.Context, string, string, *core.Spec) error { return nil }

// shop declares a service that runs an artifact.
func shop(source string) core.Declared {
	return core.Declared{Name: "shop", Count: 2, Spec: core.Spec{
		Artifact: core.Artifact{Source: source, Digest: core.DigestBytes([]byte(source))},
		Compute:  core.Compute{Driver: "process"},
		Rollout:  core.RolloutSpec{Strategy: core.StrategyBlueGreen, ProgressDeadline: core.Duration(time.Minute)},
	}}
}

// served are verbs on a state in which revision 2 of the shop has replaced revision 1. The first record has revision 1.
func served(t *testing.T) *Engine {
	t.Helper()
	store := coretest.NewStore()
	st := state.New(store)
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() { _ = st.Run(ctx) })
	t.Cleanup(func() { cancel(); group.Wait() })
	if err := st.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	for number, source := range []string{"one", "two"} {
		_, err := st.Update(ctx, core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
			number, d := number+1, shop(source)
			digest, err := core.DigestJSON(d.Spec)
			state.Drivers.Put(tx, core.DriverID("n1", core.DriverCompute, "process"),
				core.Driver{Format: core.Format, Node: "n1", Kind: core.DriverCompute, Name: "process", Version: "1.0.0"})
			state.Revisions.Put(tx, core.RevisionID("shop", number),
				core.Revision{Format: core.Format, Service: "shop", Number: number, Digest: digest, Spec: d.Spec})
			state.Services.Put(tx, "shop",
				core.Service{
					Format: core.Format, Name: "shop", Count: d.Count, Revision: number, Active: number, Revisions: number,
				})
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return New(Config{State: st, Drivers: pinned{}, Now: time.Now})
}

// returnOfShop is the change with which a return to the first record brings back revision 1.
func returnOfShop(meta core.Meta) Change {
	set := core.Set{Services: []core.Declared{shop("one")}}
	return Change{Meta: meta.WithVerb(core.VerbCheckpointRestore), Set: set, Derived: true}
}

// Every change of services is checked by all rules. If one of them refuses, nothing is written.
func TestEveryChangeIsAdmitted(t *testing.T) {
	meta := core.Meta{Principal: "local:ann", Verb: "test"}
	next := shop("three")
	next.Spec.Artifact.Digest = "" // the server must set it
	declared := core.Set{Services: []core.Declared{next}}
	for _, test := range []struct {
		name   string
		kind   changeKind
		change func(context.Context, *Engine) error
	}{
		{"plan", kindApply, func(ctx context.Context, o *Engine) error { _, err := o.Plan(ctx, meta, declared); return err }},
		{"apply", kindApply, func(ctx context.Context, o *Engine) error {
			_, err := o.Apply(ctx, meta, declared, nil)
			return err
		}},
		{"scale", kindScale, func(ctx context.Context, o *Engine) error {
			_, err := o.Scale(ctx, meta.WithVerb(core.VerbServiceScale), "shop", 3)
			return err
		}},
		{
			"rollback", kindRollback,
			func(ctx context.Context, o *Engine) error { _, err := o.Rollback(ctx, meta, "shop", 1); return err },
		},
		{"plan of a return", kindReturn, func(ctx context.Context, o *Engine) error {
			_, err := o.Preview(ctx, returnOfShop(meta))
			return err
		}},
		{"return", kindReturn, func(ctx context.Context, o *Engine) error {
			_, err := o.Submit(ctx, returnOfShop(meta))
			return err
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			o := served(t)
			if err := test.change(t.Context(), served(t)); err != nil {
				t.Fatalf("without another rule: %v", err)
			}
			var asked *proposal
			o.rules = append(slices.Clone(o.rules), func(_ state.Reader, p *proposal) error {
				asked = p
				return core.Errorf(core.CodeDenied, "not on a Friday")
			})
			before := o.state.View().Seq()
			if err := test.change(t.Context(), o); core.CodeOf(err) != core.CodeDenied {
				t.Errorf("it is not refused: %v", err)
			}
			if asked == nil || asked.kind != test.kind || len(asked.services) != 1 ||
				asked.services[0].name != "shop" || asked.services[0].action == core.ActionNone {
				t.Errorf("the rule got the input %+v", asked)
			}
			if now := o.state.View().Seq(); now != before {
				t.Errorf("%d records were written", now-before)
			}
		})
	}
}

var ann = core.Meta{Principal: "local:ann", Verb: "test", Reason: "because"}

// put writes into the state of the operations.
func put(t *testing.T, o *Engine, fn func(tx *state.Tx)) {
	t.Helper()
	if _, err := o.state.Update(t.Context(), ann, func(tx *state.Tx) error { fn(tx); return nil }); err != nil {
		t.Fatal(err)
	}
}

func declare(source string) core.Set {
	d := shop(source)
	d.Spec.Artifact.Digest = ""
	return core.Set{Services: []core.Declared{d}}
}

// mustApply puts a policy in force.
func mustApply(t *testing.T, o *Engine, declared core.DeclaredPolicy) {
	t.Helper()
	declared, err := spec.AdmitPolicy(declared)
	if err != nil {
		t.Fatal(err)
	}
	digest, err := core.DigestJSON(declared.Spec)
	if err != nil {
		t.Fatal(err)
	}
	put(t, o, func(tx *state.Tx) {
		p := core.Policy{Format: core.Format, Name: declared.Name, Version: 1, Digest: digest, Spec: declared.Spec}
		state.Policies.Put(tx, p.Name, p)
		compliance.MarkChanged(tx, time.Now())
	})
}
