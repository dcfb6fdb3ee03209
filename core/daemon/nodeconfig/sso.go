package nodeconfig

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"slices"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/platform/identity/sso"
	"github.com/instarhq/instar/core/spec"
)

func (c *Config) decodeSSO(b *ssoBlock) (diags hcl.Diagnostics) {
	if b == nil {
		return nil
	}
	wrong := func(format string, args ...any) {
		diags = append(diags, problem(b.Range, "Invalid single sign-on", fmt.Sprintf(format, args...)))
	}
	lifetime, err := spec.ParseDuration(cmp.Or(b.Lifetime, "8h"))
	if err != nil || lifetime <= 0 {
		wrong("lifetime = %q is not a valid duration (example: 8h).", b.Lifetime)
	}
	if !isSecureURL(b.Issuer) {
		wrong("issuer = %q is not an https URL (example: https://id.example.com/realms/staff).", b.Issuer)
	}
	if b.ClientID == "" {
		wrong("client_id is empty: the provider shows it in the settings of the application.")
	}
	if len(b.Roles) == 0 {
		wrong("No user could sign in: add a block such as role \"viewer\" { groups = [\"staff\"] }.")
	}
	if b.Scopes == nil {
		b.Scopes = []string{"email", "profile"}
	}
	c.SSO = &sso.Config{
		Issuer: b.Issuer, ClientID: b.ClientID, ClientSecretFile: b.ClientSecretFile, Root: b.Root, Scopes: b.Scopes,
		UserClaim: cmp.Or(b.UserClaim, "email"), GroupsClaim: cmp.Or(b.GroupsClaim, "groups"), Lifetime: lifetime,
	}
	for _, r := range b.Roles {
		grant := sso.Grant{
			Role: core.AccessRole(r.Role), Groups: r.Groups, Users: r.Users, Services: r.Services,
			LimitReads: r.LimitReads, Permissions: r.Allow,
		}
		if err := checkGrant(grant); err != nil {
			diags = append(diags, problem(r.Range, "Invalid role", err.Error()+"."))
		}
		c.SSO.Grants = append(c.SSO.Grants, grant)
	}
	return diags
}

func checkGrant(g sso.Grant) error {
	roles := []core.AccessRole{
		core.AccessAdmin, core.AccessOperator, core.AccessDeployer, core.AccessAuditor, core.AccessViewer,
	}
	if !slices.Contains(roles, g.Role) {
		return fmt.Errorf("%q is not one of the roles %q", g.Role, roles)
	}
	permissions := []core.Permission{
		core.PermissionExceptions, core.PermissionTriage, core.PermissionSessions, core.PermissionExec,
	}
	for _, p := range g.Permissions {
		if !slices.Contains(permissions, p) {
			return fmt.Errorf("%q is not one of the permissions %q", p, permissions)
		}
	}
	if len(g.Groups)+len(g.Users) == 0 {
		return fmt.Errorf("role %q needs groups or users", g.Role)
	}
	return identity.CheckLimits(g.Role, g.Services, g.LimitReads)
}

// isSecureURL reports whether requests to a URL are encrypted, or stay on this machine.
func isSecureURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" {
		return false
	}
	return u.Scheme == "https" ||
		u.Scheme == "http" && (u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback())
}
