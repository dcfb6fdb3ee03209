package deploy

import (
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// A deployer must not choose the services of a secret: it could give the secret to its own service, or guess the value.
func TestADeployerKeepsToTheSecretsOfItsServices(t *testing.T) {
	o := secretive(t)
	ci := identity.Caller{Principal: "token:ci", Role: core.AccessDeployer, Services: []string{"shop"}}
	ctx, meta := identity.WithCaller(t.Context(), ci), core.Meta{Principal: ci.Principal, Verb: "secret.set"}
	const guess = "hunter2"
	for name, services := range map[string][]string{"own": {"shop"}, "foreign": {"bank"}, "shared": {"bank", "shop"}, "unused": {}} {
		if _, err := o.SetSecret(t.Context(), meta, name, core.NewSecretValue{Value: []byte(guess), Services: services}); err != nil {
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
