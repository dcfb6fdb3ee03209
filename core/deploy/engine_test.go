package deploy

import (
	"context"
	"testing"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/deploy/shoptest"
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

// returnOfShop is the change with which a return to the first record brings back revision 1.
func returnOfShop(meta core.Meta) Change {
	set := core.Set{Services: []core.Declared{shoptest.Declare("one")}}
	return Change{Meta: meta.WithVerb(core.VerbCheckpointRestore), Set: set, Derived: true}
}

// Every change of services is checked by all rules. If one of them refuses, nothing is written.
func TestEveryChangeIsAdmitted(t *testing.T) {
	meta := core.Meta{Principal: "local:ann", Verb: "test"}
	next := shoptest.Declare("three")
	next.Spec.Artifact.Digest = "" // the server must set it
	declared := core.Set{Services: []core.Declared{next}}
	for _, test := range []struct {
		name   string
		kind   admission.Kind
		change func(context.Context, *Engine) error
	}{
		{"plan", admission.KindApply, func(ctx context.Context, o *Engine) error {
			_, err := o.Plan(ctx, meta, declared)
			return err
		}},
		{"apply", admission.KindApply, func(ctx context.Context, o *Engine) error {
			_, err := o.Apply(ctx, meta, declared, nil)
			return err
		}},
		{"scale", admission.KindScale, func(ctx context.Context, o *Engine) error {
			_, err := o.Scale(ctx, meta.WithVerb(core.VerbServiceScale), "shop", 3)
			return err
		}},
		{
			"rollback", admission.KindRollback,
			func(ctx context.Context, o *Engine) error { _, err := o.Rollback(ctx, meta, "shop", 1); return err },
		},
		{"plan of a return", admission.KindReturn, func(ctx context.Context, o *Engine) error {
			_, err := o.Preview(ctx, returnOfShop(meta))
			return err
		}},
		{"return", admission.KindReturn, func(ctx context.Context, o *Engine) error {
			_, err := o.Submit(ctx, returnOfShop(meta))
			return err
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			o := served(t)
			if err := test.change(t.Context(), served(t)); err != nil {
				t.Fatalf("without another rule: %v", err)
			}
			var asked *admission.Proposal
			o.admit = func(_ state.Reader, p *admission.Proposal) error {
				asked = p
				return core.Errorf(core.CodeDenied, "not on a Friday")
			}
			before := o.state.View().Seq()
			if err := test.change(t.Context(), o); core.CodeOf(err) != core.CodeDenied {
				t.Errorf("it is not refused: %v", err)
			}
			if asked == nil || asked.Kind != test.kind || len(asked.Services) != 1 ||
				asked.Services[0].Name != "shop" || asked.Services[0].Action == core.ActionNone {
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
	d := shoptest.Declare(source)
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

// served returns an engine on the state of shoptest.Served.
func served(t *testing.T) *Engine {
	t.Helper()
	return New(Config{State: shoptest.Served(t).State, Drivers: pinned{}, Now: time.Now})
}

func (e *Engine) write(t *testing.T, change func(*state.Tx)) {
	t.Helper()
	(&shoptest.Site{State: e.state}).Write(t, change)
}
