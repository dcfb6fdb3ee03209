package route

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Roles says who may call an operation. The zero value allows no caller.
type Roles struct {
	roles      []core.AccessRole
	permission core.Permission // with which any role may call it, too
	public     bool            // without a role
}

// The sets of roles. Each one but Public has the administrators.
var (
	Public            = Roles{public: true}
	Admins            = Roles{roles: []core.AccessRole{core.AccessAdmin}}
	AdminsAndAuditors = Admins.and(core.AccessAuditor)
	Operators         = Admins.and(core.AccessOperator)
	Auditors          = Operators.and(core.AccessAuditor)
	Deployers         = Operators.and(core.AccessDeployer) // a deployer for its own services only: see Scope
	AllButViewers     = Deployers.and(core.AccessAuditor)
	Everyone          = AllButViewers.and(core.AccessViewer)

	// LogReaders see the audit log: who has changed something, when and why, and earlier versions of objects.
	LogReaders = Auditors
	// OutputReaders see the output of instances, in all answers.
	OutputReaders = AllButViewers
)

func (r Roles) and(role core.AccessRole) Roles {
	r.roles = append(slices.Clone(r.roles), role)
	return r
}

// Or returns the roles, with every caller whose token has a permission.
func (r Roles) Or(p core.Permission) Roles {
	r.permission = p
	return r
}

// IsPublic reports whether a caller needs no role.
func (r Roles) IsPublic() bool { return r.public }

// Allows reports whether a role is sufficient, without a permission.
func (r Roles) Allows(role core.AccessRole) bool { return r.public || slices.Contains(r.roles, role) }

// Check refuses a caller that is not one of the roles. what is the id of an operation, for the message.
func (r Roles) Check(c identity.Caller, what string) error {
	switch {
	case r.Allows(c.Role), r.permission != "" && c.Role != "" && slices.Contains(c.Permissions, r.permission):
		return nil
	case c.Role != "":
		return r.errRole(c, what)
	case c.Principal != identity.Anonymous:
		return core.Errorf(core.CodeDenied, "%s has no role", c.Principal).
			WithHint("root, the user that instard runs as and the members of the socket's group are administrators; " +
				"other users need a token: instar login ADDRESS")
	}
	return core.Errorf(core.CodeDenied, "a token or a client certificate is required, and none was sent").
		WithHint("instar login ADDRESS, or set INSTAR_TOKEN")
}

func (r Roles) errRole(c identity.Caller, what string) error {
	e := core.Errorf(core.CodeDenied, "%s has the role %s, which does not allow %s; %s",
		c.Principal, c.Role, what, r.Needs())
	const hint = "an administrator can give you a token: %s"
	switch {
	case c.Via != "" && c.Role == core.AccessViewer:
		return e.WithHint("local users of the worker %s are viewers: call a voter, or use a token (instar login ADDRESS)",
			c.Via)
	case r.permission != "":
		return e.WithHint(hint, core.Command("token create", "NAME", "-role", string(c.Role), "-allow", string(r.permission)))
	}
	return e.WithHint(hint, core.Command("token create", "NAME", "-role", "ROLE"))
}

// Needs describes the roles for a refusal: "it needs the role admin".
func (r Roles) Needs() string {
	names := make([]string, len(r.roles))
	for i, role := range r.roles {
		names[i] = string(role)
	}
	switch {
	case r.permission != "":
		return "it needs the role " + english.Or(names) + ", or the permission " + string(r.permission)
	case len(names) == 1:
		return "it needs the role " + names[0]
	}
	return "it needs one of the roles " + english.Or(names)
}
