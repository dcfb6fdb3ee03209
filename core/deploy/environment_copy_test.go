package deploy

import (
	"slices"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

func TestCopyTakesNoSecretOfAnotherTeamByItsName(t *testing.T) {
	o := served(t)
	c := copier{
		caller: identity.Caller{Principal: "local:root", Role: core.AccessAdmin},
		from:   &core.Environment{Services: []string{"pay", "web"}}, asked: &core.EnvironmentCopy{As: "review"},
	}
	for service, isRefused := range map[string]bool{"blog": true, "review-blog": true, "review-web": false, "web": false} {
		o.write(t, func(tx *state.Tx) {
			state.Secrets.Put(tx, "review-db", core.Secret{
				Format: core.Format, Name: "review-db", Services: []string{service}, ServicesBy: "token:team",
				ServicesRole: core.AccessDeployer,
			})
		})
		c.r = o.state.View()
		err := c.secrets("review-pay", &core.Spec{Secrets: []core.SecretPin{{Name: "db"}}})
		if (err != nil) != isRefused {
			t.Errorf("the secret is for %s: %v", service, err)
		}
	}
}

// A copy of an environment with a secret of its own must not get the password of the original through a config.
func TestCopyUsesOwnSecretInConfig(t *testing.T) {
	o := secretive(t)
	if _, err := o.SetSecret(t.Context(), core.Meta{Principal: "local:ann", Verb: "secret.set"}, "review-db",
		core.NewSecretValue{Value: []byte("x")}); err != nil {
		t.Fatal(err)
	}
	c := copier{r: o.state.View(), asked: &core.EnvironmentCopy{As: "review"}}
	m, config := core.Mount{
		Values: []string{"secret.db", "secret.mail"},
	}, core.Config{Data: []byte("${secret.db} $${secret.db} ${secret.mail}")}
	c.useOwnSecrets(&m, &config)
	if want := "${secret.review-db} $${secret.db} ${secret.mail}"; string(config.Data) != want ||
		!slices.Equal(m.Secrets(), []string{"mail", "review-db"}) {
		t.Errorf("the copy has %q with the secrets %q, want %q", config.Data, m.Secrets(), want)
	}
}
