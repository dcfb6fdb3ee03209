package copies

import (
	"slices"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/shoptest"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

func TestCopyTakesNoSecretOfAnotherTeamByItsName(t *testing.T) {
	o := shoptest.Served(t)
	c := copier{
		caller: identity.Caller{Principal: "local:root", Role: core.AccessAdmin},
		from:   &core.Environment{Services: []string{"pay", "web"}}, asked: &core.EnvironmentCopy{As: "review"},
	}
	for service, isRefused := range map[string]bool{"blog": true, "review-blog": true, "review-web": false, "web": false} {
		o.Write(t, func(tx *state.Tx) {
			state.Secrets.Put(tx, "review-db", core.Secret{
				Format: core.Format, Name: "review-db", Services: []string{service}, ServicesBy: "token:team",
				ServicesRole: core.AccessDeployer,
			})
		})
		c.r = o.State.View()
		err := c.secrets("review-pay", &core.Spec{Secrets: []core.SecretPin{{Name: "db"}}})
		if (err != nil) != isRefused {
			t.Errorf("the secret is for %s: %v", service, err)
		}
	}
}

// A copy of an environment with a secret of its own must not get the password of the original through a config.
func TestCopyUsesOwnSecretInConfig(t *testing.T) {
	o := shoptest.Served(t)
	o.Write(t, func(tx *state.Tx) {
		state.Secrets.Put(tx, "review-db", core.Secret{Format: core.Format, Name: "review-db", Value: 1, Values: 1})
	})
	c := copier{r: o.State.View(), asked: &core.EnvironmentCopy{As: "review"}}
	m, config := core.Mount{
		Values: []string{"secret.db", "secret.mail"},
	}, core.Config{Data: []byte("${secret.db} $${secret.db} ${secret.mail}")}
	c.useOwnSecrets(&m, &config)
	if want := "${secret.review-db} $${secret.db} ${secret.mail}"; string(config.Data) != want ||
		!slices.Equal(m.Secrets(), []string{"mail", "review-db"}) {
		t.Errorf("the copy has %q with the secrets %q, want %q", config.Data, m.Secrets(), want)
	}
}

func TestCopyHasAProjectOfItsOwn(t *testing.T) {
	c := copier{asked: &core.EnvironmentCopy{As: "pr-7"}}
	copied, err := c.renamed(&core.Spec{Project: "shop"})
	if err != nil || copied.Project != "pr-7-shop" {
		t.Errorf("got %q and %v", copied.Project, err)
	}
}
