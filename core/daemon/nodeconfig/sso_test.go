package nodeconfig_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/core/platform/identity/sso"
)

const singleSignOn = `
sso {
  issuer    = "https://id.example.com"
  client_id = "instar"
  role "deployer" {
    groups   = ["web"]
    services = ["web-*"]
    allow    = ["sessions"]
  }
}
`

func TestSingleSignOn(t *testing.T) {
	c, err := nodeconfig.Load(write(t, map[string]string{"sso.hcl": singleSignOn}))
	if err != nil {
		t.Fatal(err)
	}
	want := &sso.Config{
		Issuer: "https://id.example.com", ClientID: "instar", Scopes: []string{"email", "profile"}, UserClaim: "email",
		GroupsClaim: "groups", Lifetime: 8 * time.Hour,
		Grants: []sso.Grant{
			{
				Role: core.AccessDeployer, Groups: []string{"web"}, Services: []string{"web-*"},
				Permissions: []core.Permission{core.PermissionSessions},
			},
		},
	}
	if !reflect.DeepEqual(c.SSO, want) {
		t.Errorf("got %+v", c.SSO)
	}
	for _, mistake := range []struct{ from, to, want string }{
		{"https:", "http:", "not an https URL"},
		{`"instar"`, `""`, "client_id is empty"},
		{"sso {", "sso {\nlifetime = \"long\"", "not a valid duration"},
		{"deployer", "root", "not one of the roles"},
		{"deployer", "admin", "not limited to services"},
		{"sessions", "shell", "not one of the permissions"},
		{`["web"]`, "[]", "needs groups or users"},
		{`["web-*"]`, "[]", "1 to 100 services"},
	} {
		_, err := nodeconfig.Load(write(t, map[string]string{
			"sso.hcl": strings.Replace(singleSignOn, mistake.from, mistake.to, 1),
		}))
		if err == nil || !strings.Contains(err.Error(), mistake.want) {
			t.Errorf("with %s: got %v, want %q", mistake.to, err, mistake.want)
		}
	}
}
