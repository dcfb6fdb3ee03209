package server

import (
	"context"
	"net/http"
	"net/http/httptest"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
)

// HasRule reports whether the table has an operation.
func HasRule(operation string) bool { _, ok := rules[operation]; return ok }

// Allowed reports whether the table allows an operation for a role.
func Allowed(operation string, role core.AccessRole) bool { return rules[operation].allows(role) }

// Rules returns the table as text: whether each role may use each operation.
func Rules() map[string][]core.AccessRole {
	out := map[string][]core.AccessRole{}
	for operation, r := range rules {
		out[operation] = r.roles
	}
	return out
}

// Grants returns the rights of the table in addition to whole operations.
func Grants() (what []string, roles [][]core.AccessRole) {
	for _, g := range grants {
		what, roles = append(what, g.what), append(roles, g.rule.roles)
	}
	return what, roles
}

// ShownBy returns the operation that shows objects of a kind.
func ShownBy(kind core.Kind) string { return shownBy[kind] }

// HasScope reports whether an operation states which services it is about.
func HasScope(operation, path string) bool { return scopeOf(operation, path) != unstated }

// CheckScope checks the scope of a request for an operation with a path.
func CheckScope(c identity.Caller, operation, path string) error {
	r := httptest.NewRequestWithContext(identity.WithCaller(context.Background(), c), http.MethodPost, path, http.NoBody)
	return checkScope(r.Context(), &huma.Operation{OperationID: operation, Path: path}, r)
}

// WithoutAuthors hides the authors in JSON from a caller.
func WithoutAuthors(data, caller string) string { return string(withoutAuthors([]byte(data), caller)) }
