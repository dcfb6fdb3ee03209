package deploy

import (
	"context"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

var (
	blogDeployer  = identity.Caller{Principal: "token:blog", Role: core.AccessDeployer, Services: []string{"blog*"}}
	otherDeployer = identity.Caller{Principal: "token:other", Role: core.AccessDeployer, Services: []string{"blog*"}}
	administrator = identity.Caller{Principal: "token:root", Role: core.AccessAdmin}
)

func (e *Engine) setAs(ctx context.Context, c identity.Caller, value string, services ...string) error {
	meta := core.Meta{Principal: c.Principal, Verb: "secret.set"}
	_, err := e.SetSecret(identity.WithCaller(ctx, c), meta, "key", core.NewSecretValue{
		Value: []byte(value), Services: services,
	})
	return err
}

// I12: a value does not go to services that another deployer has chosen, unless the caller names them.
func TestValuesGoOnlyToExpectedServices(t *testing.T) {
	o := secretive(t)
	for i, step := range []struct {
		caller   identity.Caller
		value    string
		services []string
		refused  bool
	}{
		{blogDeployer, "a", []string{"blog"}, false},
		{blogDeployer, "b", nil, false},
		{administrator, "c", nil, true},
		{otherDeployer, "c", nil, true},
		{administrator, "b", []string{"blog"}, false}, // confirms them, also without a new value
		{administrator, "d", nil, false},
		{blogDeployer, "e", []string{"blog"}, false}, // adds no service
		{administrator, "f", nil, false},
		{blogDeployer, "f", []string{"blog", "blog-x"}, false},
		{administrator, "g", nil, true},
	} {
		err := o.setAs(t.Context(), step.caller, step.value, step.services...)
		if core.IsConflict(err) != step.refused || err != nil && !step.refused {
			t.Fatalf("step %d: %v", i, err)
		}
	}
}

func TestDeclaredServicesOfADeployerNeedAConfirmation(t *testing.T) {
	o := secretive(t)
	set := core.Set{Secrets: []core.DeclaredSecret{{Name: "key", Services: []string{"blog"}, Value: []byte("a")}}}
	meta := core.Meta{Principal: blogDeployer.Principal, Verb: "service.apply"}
	if _, err := o.Apply(identity.WithCaller(t.Context(), blogDeployer), meta, set, nil); err != nil {
		t.Fatal(err)
	}
	if err := o.setAs(t.Context(), administrator, "b"); !core.IsConflict(err) {
		t.Errorf("set without a confirmation: %v", err)
	}
}

// Older versions have not stored who has chosen the services.
func TestServicesOfOlderSecretsAreJudgedByTheirAuthors(t *testing.T) {
	for author, refused := range map[string]bool{
		"local:root": false, "token:ops": false, "token:blog": true, "token:revoked": true,
	} {
		o := secretive(t)
		_, err := o.state.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
			state.Tokens.Put(tx, "a", core.Token{Format: 1, Principal: "token:ops", Role: core.AccessOperator})
			state.Tokens.Put(tx, "b", core.Token{Format: 1, Principal: "token:blog", Role: core.AccessDeployer})
			state.Secrets.Put(tx, "key", core.Secret{Format: 1, Name: "key", Services: []string{"blog"}, By: author})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := o.setAs(t.Context(), administrator, "a"); core.IsConflict(err) != refused || err != nil && !refused {
			t.Errorf("a secret of %s: %v", author, err)
		}
	}
}

func TestServicesCannotGetTheSecretOfASource(t *testing.T) {
	o, meta := secretive(t), core.Meta{Principal: "token:root", Verb: "test"}
	if err := o.setAs(t.Context(), administrator, "a"); err != nil {
		t.Fatal(err)
	}
	_, err := o.state.Update(t.Context(), meta, func(tx *state.Tx) error {
		state.Sources.Put(tx, "main", core.Source{Format: 1, Name: "main", Spec: core.SourceSpec{Credentials: "key"}})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := o.setAs(t.Context(), administrator, "a", "blog"); !core.IsConflict(err) {
		t.Errorf("set: %v", err)
	}
	declared := core.Set{Secrets: []core.DeclaredSecret{{Name: "key", Services: []string{"blog"}}}}
	if _, err := o.Apply(t.Context(), meta, declared, nil); !core.IsConflict(err) {
		t.Errorf("apply: %v", err)
	}
	if err := o.setAs(t.Context(), administrator, "b"); err != nil {
		t.Errorf("a new value for the source: %v", err)
	}
}

// A deployer must not choose the services of a secret: it could give the secret to its own service, or guess the value.
func TestADeployerKeepsToTheSecretsOfItsServices(t *testing.T) {
	o := secretive(t)
	ci := identity.Caller{Principal: "token:ci", Role: core.AccessDeployer, Services: []string{"shop"}}
	ctx, meta := identity.WithCaller(t.Context(), ci), core.Meta{Principal: ci.Principal, Verb: "secret.set"}
	const guess = "hunter2"
	for name, services := range map[string][]string{
		"own": {"shop"}, "foreign": {"bank"}, "shared": {"bank", "shop"}, "unused": {},
	} {
		if _, err := o.SetSecret(t.Context(), meta, name,
			core.NewSecretValue{Value: []byte(guess), Services: services}); err != nil {
			t.Fatal(err)
		}
	}
	const yes, denied, none = core.Code(""), core.CodeDenied, core.CodeNotFound
	for _, c := range []struct {
		secret                 string
		services               []string
		set, declared, without core.Code // to set it, to declare it with a value, and without one
	}{
		{"own", []string{"shop"}, yes, yes, yes},
		{"own", []string{"bank", "shop"}, denied, denied, denied},
		{"foreign", []string{"shop"}, denied, denied, denied},
		{"foreign", []string{"bank"}, denied, denied, yes},
		{"shared", []string{"bank", "shop"}, denied, denied, yes},
		{"shared", []string{"shop"}, denied, denied, denied},
		{"unused", []string{"shop"}, denied, denied, denied},
		{"unused", []string{}, denied, denied, yes},
		{"new", []string{"bank"}, denied, denied, none},
		{"new", []string{}, denied, denied, none},
		{"new", []string{"shop"}, yes, yes, none},
	} {
		secret := func(value string) core.Set {
			return core.Set{Secrets: []core.DeclaredSecret{{Name: c.secret, Services: c.services, Value: []byte(value)}}}
		}
		is := func(what string, err error, want core.Code) {
			t.Helper()
			if (err != nil) != (want != yes) || err != nil && core.CodeOf(err) != want {
				t.Errorf("%s %s for %v: %v, want %q", what, c.secret, c.services, err, want)
			}
		}
		_, err := o.Plan(ctx, meta, secret(""))
		is("plan", err, c.without)
		_, err = o.Apply(ctx, meta, secret(""), nil)
		is("apply", err, c.without)
		_, err = o.Plan(ctx, meta, secret(guess))
		is("plan the value of", err, c.declared)
		_, err = o.Apply(ctx, meta, secret(guess), nil)
		is("apply the value of", err, c.declared)
		_, err = o.SetSecret(ctx, meta, c.secret, core.NewSecretValue{Value: []byte(guess), Services: c.services})
		is("set", err, c.set)
	}
	if own, _ := state.Secrets.Get(o.state.View(), "foreign"); own.Values != 1 {
		t.Errorf("a secret of others has been set: %+v", own)
	}
}

// A secret can lose its last service. The deployer that has set it keeps it; others never get it.
func TestSecretWithoutServicesBelongsToItsAuthor(t *testing.T) {
	o := secretive(t)
	if err := o.setAs(t.Context(), blogDeployer, "a", "blog"); err != nil {
		t.Fatal(err)
	}
	o.write(t, func(tx *state.Tx) {
		s, _ := state.Secrets.Get(tx, "key")
		s.Services = nil
		state.Secrets.Put(tx, "key", s)
	})
	remove := func(c identity.Caller) error {
		_, err := o.RemoveSecret(identity.WithCaller(t.Context(), c), core.VerbSecretRemove.By(c.Principal, ""), "key", 0)
		return err
	}
	for _, err := range []error{o.setAs(t.Context(), otherDeployer, "b", "blog"), remove(otherDeployer)} {
		if core.CodeOf(err) != core.CodeDenied {
			t.Errorf("another deployer gets %v", err)
		}
	}
	for _, err := range []error{o.setAs(t.Context(), blogDeployer, "b", "blog"), remove(blogDeployer)} {
		if err != nil {
			t.Errorf("the author gets %v", err)
		}
	}
}
