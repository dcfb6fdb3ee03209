package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/instarhq/instar/core"
)

// Policies lists the policies in force, with their violations.
func (c *Client) Policies(ctx context.Context, l List) (core.Page[core.PolicyView], error) {
	return get[core.Page[core.PolicyView]](ctx, c, "/v1/policies", l.query())
}

// Policy reads one policy in force, or any as of a sequence number (0: now).
func (c *Client) Policy(ctx context.Context, name string, at uint64) (core.PolicyView, error) {
	return get[core.PolicyView](ctx, c, policyPath(name), atQuery(at))
}

// PolicyHistory lists all versions of a policy, newest first.
func (c *Client) PolicyHistory(ctx context.Context, name string) (core.Page[core.PolicyVersion], error) {
	return get[core.Page[core.PolicyVersion]](ctx, c, policyPath(name)+"/history", nil)
}

// PlanPolicies returns what declaring policies would change, and which running services break them.
func (c *Client) PlanPolicies(ctx context.Context, declared []core.DeclaredPolicy) (core.PolicyPlan, error) {
	var out core.PolicyPlan
	err := c.do(ctx, call{
		method: http.MethodPost, path: "/v1/policies/plan", body: map[string]any{"policies": declared},
	}, &out)
	return out, err
}

// ApplyPolicies puts policies in force. expect maps policies to the Seq that a plan was made against; nil: no check.
func (c *Client) ApplyPolicies(
	ctx context.Context, w Write, declared []core.DeclaredPolicy, expect map[string]uint64,
) (core.PoliciesApplied, error) {
	var out core.PoliciesApplied
	body := map[string]any{"policies": declared}
	if expect != nil {
		body["expect"] = expect
	}
	err := c.do(ctx, call{method: http.MethodPost, path: "/v1/policies", body: body, write: &w}, &out)
	return out, err
}

// DeletePolicy deletes a policy with its exceptions.
func (c *Client) DeletePolicy(ctx context.Context, w Write, name string) (core.Receipt, error) {
	var out core.Receipt
	err := c.do(ctx, call{method: http.MethodDelete, path: policyPath(name), write: &w}, &out)
	return out, err
}

// ReplayPolicies returns the past changes that policies would have refused.
func (c *Client) ReplayPolicies(ctx context.Context, r core.ReplayRequest) (core.PolicyReplay, error) {
	var out core.PolicyReplay
	err := c.do(ctx, call{method: http.MethodPost, path: "/v1/policies/replay", body: r}, &out)
	return out, err
}

// Violations lists the running services that break a policy.
func (c *Client) Violations(ctx context.Context, l List) (core.Page[core.PolicyViolation], error) {
	return get[core.Page[core.PolicyViolation]](ctx, c, "/v1/policy-violations", l.query())
}

// Exceptions lists the exceptions that have not ended.
func (c *Client) Exceptions(ctx context.Context, l List) (core.Page[core.PolicyException], error) {
	return get[core.Page[core.PolicyException]](ctx, c, "/v1/policy-exceptions", l.query())
}

// Except lets a service break a policy for a while. The reason in w is required.
func (c *Client) Except(
	ctx context.Context, w Write, policy, service string, lasts time.Duration,
) (core.ExceptionMade, error) {
	var out core.ExceptionMade
	body := map[string]any{"policy": policy, "service": service, "for": core.Duration(lasts)}
	err := c.do(ctx, call{method: http.MethodPost, path: "/v1/policy-exceptions", body: body, write: &w}, &out)
	return out, err
}

// RevokeException ends an exception now, by its id.
func (c *Client) RevokeException(ctx context.Context, w Write, id string) (core.Receipt, error) {
	var out core.Receipt
	err := c.do(ctx, call{method: http.MethodDelete, path: "/v1/policy-exceptions/" + url.PathEscape(id), write: &w}, &out)
	return out, err
}

func policyPath(name string) string { return "/v1/policies/" + url.PathEscape(name) }
