package deploy

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core/deploy/secrets"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	keys "github.com/instarhq/instar/core/cluster/secrets"
	"github.com/instarhq/instar/core/state"
)

// secretive are verbs on a shop that uses the secret db.
func secretive(t *testing.T) *Engine {
	t.Helper()
	o, _ := withSealer(t)
	return o
}

func withSealer(t *testing.T) (*Engine, secrets.Sealer) {
	t.Helper()
	o := served(t)
	secretService, err := keys.New(keys.Config{
		Node: "n1", DataDir: t.TempDir(), State: o.state, Now: time.Now, Logger: hclog.NewNullLogger(),
	})
	if err != nil {
		t.Fatal(err)
	}
	o = New(Config{State: o.state, Drivers: pinned{}, Secrets: secretService, Now: time.Now})
	if _, err := o.state.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		state.Drivers.Put(tx, core.DriverID("n1", core.DriverCompute, "process"),
			core.Driver{
				Format: core.Format, Node: "n1", Kind: core.DriverCompute, Name: "process", Version: "1.0.0",
				Capabilities: []string{"secrets"},
			})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return o, secretService
}

// withSecret declares the shop with a password, for the given services.
func withSecret(services ...string) core.Set {
	set := declare("three")
	set.Services[0].Spec.Env = map[string]string{"DATABASE": "postgres://shop:${secret.db}@db"}
	set.Secrets = []core.DeclaredSecret{{Name: "db", Services: services}}
	return set
}

func (e *Engine) set(t *testing.T, value string, later bool) core.Applied {
	t.Helper()
	applied, err := e.SetSecret(t.Context(), core.Meta{Principal: "local:ann", Verb: "secret.set"}, "db",
		core.NewSecretValue{Value: []byte(value), Later: later})
	if err != nil {
		t.Fatal(err)
	}
	return applied
}

// usesSecret returns the number of the value that the desired revision of the shop uses.
func (e *Engine) usesSecret(t *testing.T) int {
	t.Helper()
	view := e.state.View()
	svc, _ := state.Services.Get(view, "shop")
	revision, _ := state.Revisions.Get(view, core.RevisionID("shop", svc.Revision))
	if len(revision.Spec.Secrets) != 1 {
		t.Fatalf("revision %d uses %+v", svc.Revision, revision.Spec.Secrets)
	}
	return revision.Spec.Secrets[0].Number
}

// A new value creates a new revision with a rollout. A rollback restores the old value, unless it was destroyed. The
// log has none of the values.
func TestValuesOfSecretsAreRevisions(t *testing.T) {
	o, sealer := withSealer(t)
	meta := core.Meta{Principal: "local:ann", Verb: "service.apply"}
	if _, err := o.Apply(t.Context(), meta, withSecret("shop"), nil); !core.IsNotFound(err) ||
		!strings.Contains(err.Error(), "has no value") {
		t.Errorf("applied without a value: %v", err)
	}
	if first := o.set(t, "hunter2", false); len(first.Rollouts) > 0 {
		t.Errorf("no service uses it, but the result has %v", first.Rollouts)
	}
	if _, err := o.Apply(t.Context(), meta, withSecret("other"), nil); core.CodeOf(err) != core.CodeDenied {
		t.Errorf("a service gets the secret of another one: %v", err)
	}
	if _, err := o.Apply(t.Context(), meta, withSecret("shop"), nil); err != nil {
		t.Fatal(err)
	}
	if same := o.set(t, "hunter2", false); same.Receipt.Seq != 0 || !slices.Equal(same.Rollouts, []string{"shop/1"}) {
		t.Errorf("the same value again, before it serves: %+v", same)
	}
	if plan, err := o.Plan(t.Context(), meta, withSecret("shop")); err != nil || plan.Changes() {
		t.Errorf("applied again it would change %+v, %v", plan, err)
	}
	second := o.set(t, "correct horse", false)
	if len(second.Rollouts) != 1 || o.usesSecret(t) != 2 ||
		second.Plan.Services[0].Diff[0] != (core.Diff{Path: "secret.db", Old: "value 1", New: "value 2"}) {
		t.Errorf("the second value: %+v, %+v, the shop uses value %d", second.Rollouts, second.Plan, o.usesSecret(t))
	}
	if _, err := o.RemoveSecret(t.Context(), meta, "db", 0); !core.IsConflict(err) {
		t.Errorf("removed while it is in use: %v", err)
	}
	o.set(t, "battery staple", true)
	if o.usesSecret(t) != 2 {
		t.Error("a value for later is in use at once")
	}
	if _, err := o.Apply(t.Context(), meta, withSecret("shop"), nil); err != nil || o.usesSecret(t) != 3 {
		t.Errorf("the next apply: %v, value %d", err, o.usesSecret(t))
	}
	if _, err := o.RotateSecretKeys(t.Context(), meta); err != nil {
		t.Fatal(err)
	}
	view := o.state.View()
	for _, v := range state.SecretValues.All(view) {
		if data, err := sealer.Open(t.Context(), &v); err != nil || v.Turn != 1 || len(data) == 0 {
			t.Errorf("value %d after the rotation: turn %d, %v", v.Number, v.Turn, err)
		}
	}
	for seq := uint64(1); seq <= o.state.View().Seq(); seq++ {
		record, err := o.state.Record(t.Context(), seq)
		if err != nil {
			t.Fatal(err)
		}
		for _, op := range record.Txn.Ops {
			if slices.ContainsFunc([]string{"hunter2", "correct horse", "battery", "aHVudGVy"}, func(s string) bool {
				return bytes.Contains(op.Value, []byte(s))
			}) {
				t.Errorf("record %d has a value: %s", seq, op.Value)
			}
		}
	}
}

// Secrets that could not work are refused before anything is written, with advice.
func TestSecretsThatCannotBe(t *testing.T) {
	o, meta := secretive(t), core.Meta{Principal: "local:ann", Verb: "secret.set"}
	o.set(t, "x", false)
	if _, err := o.Apply(t.Context(), meta, withSecret("shop"), nil); err != nil {
		t.Fatal(err)
	}
	before := o.state.View().Seq()
	for name, c := range map[string]struct {
		set  core.NewSecretValue
		code core.Code
	}{
		"nothing": {core.NewSecretValue{}, core.CodeInvalid},
		"too much": {
			core.NewSecretValue{Value: make([]byte, core.MaxSecretBytes+1)}, core.CodeTooLarge,
		},
		"a zero byte for a variable": {core.NewSecretValue{Value: []byte("a\x00b")}, core.CodeInvalid},
		"more than a variable holds": {
			core.NewSecretValue{Value: bytes.Repeat([]byte("a"), 128<<10)}, core.CodeInvalid,
		},
		"removed from a service that uses it": {
			core.NewSecretValue{Value: []byte("y"), Services: []string{"other"}}, core.CodeConflict,
		},
		"a service that cannot have been": {
			core.NewSecretValue{Value: []byte("y"), Services: []string{"Sh op"}}, core.CodeInvalid,
		},
	} {
		if _, err := o.SetSecret(t.Context(), meta, "db", c.set); core.CodeOf(err) != c.code ||
			strings.Contains(err.Error(), "aaaa") {
			t.Errorf("%s: %.200v", name, err)
		}
	}
	if _, err := o.Apply(t.Context(), meta,
		core.Set{Secrets: []core.DeclaredSecret{{Name: "db", Services: []string{"other"}}}}, nil); !core.IsConflict(err) {
		t.Errorf("declared for others while it is in use: %v", err)
	}
	if o.state.View().Seq() != before {
		t.Error("something was written")
	}
}

// A declaration can contain the value. Applying it again changes nothing.
func TestDeclaredValues(t *testing.T) {
	o, meta := secretive(t), core.Meta{Principal: "local:ann", Verb: "service.apply"}
	set := func(value string) core.Set {
		s := withSecret("shop")
		s.Secrets[0].Value = []byte(value)
		return s
	}
	for n, value := range []string{"hunter2", "correct horse"} {
		plan, err := o.Plan(t.Context(), meta, set(value))
		if err != nil || !plan.Changes() ||
			!slices.ContainsFunc(plan.Secrets[0].Diff, func(d core.Diff) bool { return d.Path == "value" }) {
			t.Fatalf("plan %+v, %v", plan, err)
		}
		if applied, err := o.Apply(t.Context(), meta, set(value), nil); err != nil || len(applied.Rollouts) != 1 ||
			o.usesSecret(t) != n+1 {
			t.Fatalf("%+v, %v", applied, err)
		}
		if plan, err := o.Plan(t.Context(), meta, set(value)); err != nil || plan.Changes() {
			t.Errorf("again: %+v, %v", plan, err)
		}
	}
	if _, err := o.Apply(t.Context(), meta, set("a\x00b"), nil); core.CodeOf(err) != core.CodeInvalid {
		t.Errorf("a zero byte for a variable: %v", err)
	}
}

// I13: the same value again reaches services that lack it, and follows a rollout that has it.
func TestTheSameValueIsJudgedByTheServices(t *testing.T) {
	o, meta := secretive(t), core.Meta{Principal: "local:ann", Verb: "test"}
	o.set(t, "one", false)
	if _, err := o.Apply(t.Context(), meta, withSecret("shop"), nil); err != nil {
		t.Fatal(err)
	}
	later, err := o.SetSecret(t.Context(), meta, "db", core.NewSecretValue{
		Value: []byte("two"), LaterFor: []string{"shop"},
	})
	if err != nil || len(later.Rollouts) > 0 || o.usesSecret(t) != 1 {
		t.Fatalf("a value for later: %+v, %v", later, err)
	}
	begun := o.set(t, "two", false)
	if begun.Note != "" || len(begun.Rollouts) != 1 || o.usesSecret(t) != 2 {
		t.Fatalf("the same value for now: %+v", begun)
	}
	if again := o.set(t, "two", false); again.Receipt.Seq != 0 || !slices.Equal(again.Rollouts, begun.Rollouts) {
		t.Errorf("the same value during its rollout: %+v", again)
	}
}
