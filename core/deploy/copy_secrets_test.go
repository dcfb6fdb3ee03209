package deploy

import (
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
				Format: core.Format, Name: "review-db", Services: []string{service}, ServicesBy: "token:team", ServicesRole: core.AccessDeployer,
			})
		})
		c.r = o.state.View()
		err := c.secrets("review-pay", &core.Spec{Secrets: []core.SecretPin{{Name: "db"}}})
		if (err != nil) != isRefused {
			t.Errorf("the secret is for %s: %v", service, err)
		}
	}
}
