package identity

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// Anonymous is the principal of a caller without a token, certificate or user.
const Anonymous = "anonymous"

// Caller is the sender of a request, with its role.
type Caller struct {
	Principal   string            `json:"principal"`
	Role        core.AccessRole   `json:"role"`                  // empty: the caller may do nothing
	Services    []string          `json:"services,omitempty"`    // as in core.Token
	Permissions []core.Permission `json:"permissions,omitempty"` // as in core.Token
	LimitReads  bool              `json:"limit_reads,omitempty"` // as in core.Token
	// Via is the member that forwarded the request and identified the caller; empty: the caller is connected to this node.
	Via string `json:"via,omitempty"`
	// DeclaredName returns the ensemble of a member, and the name of any other service; nil: Services cover no members.
	DeclaredName func(service string) string `json:"-"`
}

type callerKey struct{}

// WithCaller returns a context that carries a caller.
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// CallerOf returns the caller in ctx; an anonymous one without a role if there is none.
func CallerOf(ctx context.Context) Caller {
	if c, ok := ctx.Value(callerKey{}).(Caller); ok {
		return c
	}
	return Caller{Principal: Anonymous}
}

// WithPrincipal returns a context that carries a principal without a role.
func WithPrincipal(ctx context.Context, principal string) context.Context {
	return WithCaller(ctx, Caller{Principal: principal})
}

// Principal returns the principal in ctx; Anonymous if there is none.
func Principal(ctx context.Context) string { return CallerOf(ctx).Principal }

// vouchedHeader has the Caller of a forwarded request, as JSON. Only the handler for requests of other members trusts
// it, through Vouched.
const vouchedHeader = "Instar-Vouched"

// Vouch sets the header of a request that this node forwards to another member. The other member verifies a token
// again. It trusts this node for callers without one.
func Vouch(header http.Header, c Caller) error {
	header.Del(vouchedHeader)
	if header.Get("Authorization") != "" || c.Role == "" {
		return nil
	}
	data, err := json.Marshal(c)
	if err != nil {
		return core.Errorf(core.CodeInternal, "encode the caller %s: %w", c.Principal, err)
	}
	header.Set(vouchedHeader, string(data))
	return nil
}

// Vouched returns a context with the caller that Vouch has put into the header of a forwarded request. node is the
// member that forwarded it. A voter is trusted with any role, because it has the CA's key. Callers from a worker become
// viewers: root on a worker is not an administrator of the cluster.
func Vouched(ctx context.Context, header http.Header, node string, role core.Role) (context.Context, error) {
	text := header.Get(vouchedHeader)
	if text == "" {
		return ctx, nil
	}
	var c Caller
	if err := json.Unmarshal([]byte(text), &c); err != nil || c.Principal == "" {
		return ctx, core.Errorf(core.CodeInvalid, "node %q forwarded a request with an invalid caller: %q", node, text)
	}
	c.Via = node
	if strings.HasPrefix(c.Principal, "local:") {
		c.Principal += "@" + node // root there is another user than root here
	}
	if role != core.RoleVoter && c.Role != "" {
		c.Role, c.Permissions = core.AccessViewer, nil
		if !c.LimitReads {
			c.Services = nil
		}
	}
	return WithCaller(ctx, c), nil
}

// IsLocalAdmin reports whether the caller is an administrator of a machine: at the unix socket of this node or of
// another voter. A client with a token is not one, whatever its role, and may name only files that every user of a node
// can read.
func (c Caller) IsLocalAdmin() bool {
	return c.Role == core.AccessAdmin && strings.HasPrefix(c.Principal, "local:")
}

// MayChange reports whether the caller may change a service: by its role, or, for a deployer, by the names in its
// token.
func (c Caller) MayChange(service string) bool {
	switch c.Role {
	case core.AccessAdmin, core.AccessOperator:
		return true
	case core.AccessDeployer:
		return c.HasService(service)
	}
	return false
}

// MayRead reports whether the limit of the caller's token lets it read what belongs to a service. Its role may allow
// less.
func (c Caller) MayRead(service string) bool {
	return !c.LimitReads || service != "" && c.HasService(service)
}

// IsLimited reports whether the caller is limited to the services of its token: in its changes, or also in its reads.
func (c Caller) IsLimited() bool { return c.Role == core.AccessDeployer || c.LimitReads }

// CheckScope refuses a limited caller a service that is not in its token.
func (c Caller) CheckScope(service string) error {
	if !c.IsLimited() || c.HasService(service) {
		return nil
	}
	return core.Errorf(core.CodeDenied, "%s may change only %s, not the service %q",
		c.Principal, strings.Join(c.Services, ", "), service).WithObject(core.KindService, service).
		WithHint("an administrator can give you a token that names it: %s",
			core.Command("token create", "NAME", "-role", "deployer", "-service", service))
}

// HasService reports whether the caller's token names a service, or its ensemble.
func (c Caller) HasService(service string) bool {
	if c.DeclaredName != nil && slices.Contains(c.Services, c.DeclaredName(service)) {
		return true
	}
	return slices.ContainsFunc(c.Services, func(pattern string) bool { return matchesService(pattern, service) })
}

// matchesService reports whether an entry of core.Token.Services matches a service: it is the name, or a prefix
// followed by *.
func matchesService(pattern, service string) bool {
	if prefix, ok := strings.CutSuffix(pattern, "*"); ok {
		return strings.HasPrefix(service, prefix)
	}
	return pattern == service
}

// maxServices is the maximum number of services in one token.
const maxServices = 100

// CheckLimits checks the services of a token, which may limit its reads, too.
func CheckLimits(role core.AccessRole, services []string, limitReads bool) error {
	switch {
	case !limitReads:
		return CheckServices(role, services)
	case role != core.AccessDeployer && role != core.AccessViewer:
		return core.Errorf(core.CodeInvalid,
			"the reads of the role %s cannot be limited: it reads the audit log, which has everything", role).
			WithHint("use the role deployer or viewer")
	case len(services) == 0:
		return core.Errorf(core.CodeInvalid, "a token with limited reads needs services").
			WithHint("-service NAME, or -service 'web-*' for all services with this prefix")
	}
	return CheckServices(core.AccessDeployer, services)
}

// CheckServices checks the services of a token that may read everything. Only a deployer's token has some.
func CheckServices(role core.AccessRole, services []string) error {
	if role != core.AccessDeployer {
		if len(services) > 0 {
			return core.Errorf(core.CodeInvalid, "the role %s is not limited to services", role).
				WithHint("only a deployer's token has services, and a viewer's with -limit-reads")
		}
		return nil
	}
	if len(services) == 0 || len(services) > maxServices {
		return core.Errorf(core.CodeInvalid, "a deployer's token has 1 to %d services, not %d", maxServices, len(services)).
			WithHint("-service NAME, or -service 'web-*' for all services with this prefix")
	}
	for _, name := range services {
		if name == "*" {
			return core.Errorf(core.CodeInvalid, "* is not a valid service of a deployer").
				WithHint("for all services: -role operator; for a prefix: 'web-*'")
		}
		// A prefix may end with a hyphen, a name may not.
		if err := core.CheckName("service", strings.TrimSuffix(strings.TrimSuffix(name, "*"), "-")); err != nil {
			return err
		}
	}
	if sorted := slices.Sorted(slices.Values(services)); len(slices.Compact(sorted)) != len(services) {
		return core.Errorf(core.CodeInvalid, "a service is named twice")
	}
	return nil
}
