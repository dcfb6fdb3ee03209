package sso

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
)

// Prefix begins the principals of users who have signed in.
const Prefix = "sso:"

// maxName is the maximum length of a user's name in bytes, as of an e-mail address.
const maxName = 254

// Grant gives a role to groups and users.
type Grant struct {
	Role        core.AccessRole
	Groups      []string
	Users       []string
	Services    []string // as in core.Token
	LimitReads  bool     // as in core.Token
	Permissions []core.Permission
}

func (c *Config) hasGroups() bool {
	return slices.ContainsFunc(c.Grants, func(g Grant) bool { return len(g.Groups) > 0 })
}

// authorize gives a user the role of the first grant that matches. Later grants of the same role add their services if
// they have the same permissions and the same limit of reads, so a member of two teams can deploy the services of both.
func (c *Config) authorize(user claims) (identity.Caller, error) {
	name, err := c.nameOf(user)
	if err != nil {
		return identity.Caller{}, err
	}
	groups := texts(user.find(c.GroupsClaim))
	caller := identity.Caller{Principal: Prefix + name}
	for _, grant := range c.Grants {
		isNamed := slices.ContainsFunc(grant.Users, func(other string) bool { return c.normalize(other) == name })
		if !isNamed && !slices.ContainsFunc(grant.Groups, func(group string) bool { return slices.Contains(groups, group) }) {
			continue
		}
		permissions := slices.Sorted(slices.Values(grant.Permissions))
		if caller.Role == "" {
			caller.Role, caller.Permissions, caller.LimitReads = grant.Role, permissions, grant.LimitReads
		}
		if caller.Role == grant.Role && slices.Equal(caller.Permissions, permissions) &&
			caller.LimitReads == grant.LimitReads {
			caller.Services = append(caller.Services, grant.Services...)
		}
	}
	slices.Sort(caller.Services)
	caller.Services = slices.Compact(caller.Services)
	switch {
	case caller.Role != "":
		return caller, nil
	case user.find("_claim_names."+c.GroupsClaim) != nil:
		return identity.Caller{}, core.Errorf(core.CodeDenied, "%s has too many groups for an ID token", name).
			WithHint("let the provider send only the groups that are assigned to the application")
	case len(groups) == 0:
		return identity.Caller{}, core.Errorf(core.CodeDenied, "%s has no role: the provider sent no groups in the claim %q",
			name, c.GroupsClaim).
			WithHint("check groups_claim and scopes in the sso block, and that the provider adds the claim to the ID token, "+
				"not only to the access token; the claims are %s", user.names())
	}
	return identity.Caller{}, core.Errorf(core.CodeDenied,
		"%s has no role: no role block names this user or one of the groups %q", name, groups).
		WithHint("%s", roleHint(name))
}

// nameOf returns the name of a user for the audit log.
func (c *Config) nameOf(user claims) (string, error) {
	var name string
	if json.Unmarshal(user.find(c.UserClaim), &name) != nil || name == "" {
		return "", core.Errorf(core.CodeDenied, "the identity provider sent no name in the claim %q", c.UserClaim).
			WithHint("check user_claim and scopes in the sso block; the claims are %s", user.names())
	}
	if len(name) > maxName || strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return "", core.Errorf(core.CodeDenied,
			"%q is not a valid user name: it must have at most %d bytes of printable text", name, maxName)
	}
	// Some providers send this claim as a string, and some send none.
	if verified := user.find("email_verified"); c.UserClaim == "email" && verified != nil &&
		strings.Trim(string(verified), `"`) != "true" {
		return "", core.Errorf(core.CodeDenied, "the identity provider has not verified the address %s", name).
			WithHint("verify it there (docs/operation/sign-in.md says how for Keycloak and authentik), " +
				"or set user_claim in the sso block to a claim that users cannot choose")
	}
	return c.normalize(name), nil
}

// normalize writes e-mail addresses in lower case, so that one person has one principal. It changes only ASCII letters:
// Unicode would map different addresses to the same one.
func (c *Config) normalize(name string) string {
	if c.UserClaim != "email" {
		return name
	}
	return strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII {
			return r
		}
		return unicode.ToLower(r)
	}, name)
}

// claims are the statements of the provider about a user.
type claims map[string]json.RawMessage

// find returns a claim by its name, or by a path such as realm_access.roles; nil if there is none.
func (c claims) find(path string) json.RawMessage {
	if value, ok := c[path]; ok {
		return value
	}
	first, rest, isPath := strings.Cut(path, ".")
	var inner claims
	if !isPath || json.Unmarshal(c[first], &inner) != nil {
		return nil
	}
	return inner.find(rest)
}

func (c claims) names() string { return strings.Join(slices.Sorted(maps.Keys(c)), ", ") }

// texts returns the strings of a claim: one string, or lists of them.
func texts(value json.RawMessage) (out []string) {
	var one string
	if json.Unmarshal(value, &one) == nil && one != "" {
		return []string{one}
	}
	var list []json.RawMessage
	if json.Unmarshal(value, &list) == nil {
		for _, item := range list {
			out = append(out, texts(item)...)
		}
	}
	return out
}
