package policies

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// PolicyInput names a policy.
type PolicyInput struct {
	Policy string `path:"policy" maxLength:"63"`
}

type planPoliciesInput struct {
	Body struct {
		Policies []core.DeclaredPolicy `json:"policies" maxItems:"1000"`
	}
}

type applyPoliciesInput struct {
	route.WriteInput
	Body struct {
		Policies []core.DeclaredPolicy `json:"policies" maxItems:"1000"`
		Expect   map[string]uint64     `json:"expect,omitempty" doc:"Refuse with conflict if a named policy is no longer at this seq"`
	}
}

type exceptInput struct {
	route.WriteInput
	Body struct {
		Policy  string        `json:"policy" maxLength:"63"`
		Service string        `json:"service" maxLength:"63" doc:"The service need not exist yet"`
		For     core.Duration `json:"for" doc:"How long the exception is valid, such as 24h"`
	}
}

type showInput struct {
	PolicyInput
	route.AtInput
}

type deleteInput struct {
	route.WriteInput
	PolicyInput
}

type replayInput struct{ Body core.ReplayRequest }

type violationsInput struct {
	route.ListInput
	Service string `query:"service" maxLength:"63"`
}

type revokeInput struct {
	route.WriteInput
	Exception string `path:"exception" maxLength:"64" doc:"Its id"`
}

// Routes returns the operations of the API on policies, violations and exceptions.
func (f *Feature) Routes() []route.Route {
	exceptors := route.Admins.Or(core.PermissionExceptions)
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-policies", Path: "GET /v1/policies",
			Summary: "Policies in force, with their violations",
			Roles:   route.Everyone, Scope: route.EachItem, Shows: []core.Kind{core.KindPolicy, core.KindPolicySet},
		}, f.list),
		route.JSON(route.Operation{
			ID: "show-policy", Path: "GET /v1/policies/{policy}",
			Summary: "One policy in force, with its violations",
			Roles:   route.Everyone, Scope: route.EachItem,
		}, f.show),
		route.JSON(route.Operation{
			ID: "policy-history", Path: "GET /v1/policies/{policy}/history",
			Summary: "All versions of a policy, newest first",
			Roles:   route.Auditors, Scope: route.WholeCluster,
		}, f.listVersions),
		route.JSON(route.Operation{
			ID: "plan-policies", Path: "POST /v1/policies/plan",
			Summary: "Changes that declaring policies would make, and running services that violate them",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: route.NoRecord,
		}, func(_ context.Context, in *planPoliciesInput) (core.PolicyPlan, error) {
			return f.Plan(in.Body.Policies)
		}),
		route.Write(route.Operation{
			ID: "apply-policies", Path: "POST /v1/policies",
			Summary: "Declare policies; running services continue",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbPolicyApply,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *applyPoliciesInput) (core.PoliciesApplied, error) {
			return f.Apply(ctx, meta, in.Body.Policies, in.Body.Expect)
		}),
		route.Write(route.Operation{
			ID: "delete-policy", Path: "DELETE /v1/policies/{policy}",
			Summary: "Delete a policy and its exceptions",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbPolicyDelete,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *deleteInput) (core.Receipt, error) {
			return f.Delete(ctx, meta, in.Policy)
		}),
		route.JSON(route.Operation{
			ID: "replay-policies", Path: "POST /v1/policies/replay",
			Summary: "Past changes that policies would have refused",
			Roles:   route.Auditors, Scope: route.WholeCluster, Verb: route.NoRecord,
		}, func(ctx context.Context, in *replayInput) (core.PolicyReplay, error) {
			return f.Replay(ctx, in.Body)
		}),
		route.JSON(route.Operation{
			ID: "list-violations", Path: "GET /v1/policy-violations",
			Summary: "Running services that violate a policy",
			Roles:   route.Everyone, Scope: route.EachItem, Shows: []core.Kind{core.KindViolation},
		}, f.listViolations),
		route.JSON(route.Operation{
			ID: "list-exceptions", Path: "GET /v1/policy-exceptions",
			Summary: "Valid exceptions from policies",
			Roles:   route.Everyone, Scope: route.EachItem, Shows: []core.Kind{core.KindException},
		}, f.listExceptions),
		route.Write(route.Operation{
			ID: "except-policy", Path: "POST /v1/policy-exceptions",
			Summary: "Create an exception from a policy for a service; Instar-Reason is required",
			Roles:   exceptors, Scope: route.InRequest, Verb: core.VerbPolicyExcept,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *exceptInput) (core.ExceptionMade, error) {
			return f.Except(ctx, meta, in.Body.Policy, in.Body.Service, in.Body.For.Std())
		}),
		route.Write(route.Operation{
			ID: "revoke-exception", Path: "DELETE /v1/policy-exceptions/{exception}",
			Summary: "Revoke an exception",
			Roles:   exceptors, Scope: route.InRequest, Verb: core.VerbPolicyRevoke,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *revokeInput) (core.Receipt, error) {
			return f.Revoke(ctx, meta, in.Exception)
		}),
	}
}

func (f *Feature) list(ctx context.Context, in *route.ListInput) (core.Page[core.PolicyView], error) {
	v := f.State.View()
	return route.Page(ctx, *in, v.Seq(), func(yield func(string, core.PolicyView) bool) {
		for _, p := range compliance.ActivePolicies(v) {
			if !yield(p.Name, f.policyView(v, p)) {
				return
			}
		}
	}), nil
}

func (f *Feature) show(ctx context.Context, in *showInput) (core.PolicyView, error) {
	if in.At != 0 {
		then, err := route.Find(ctx, state.Policies, in.Policy, in.At)
		return core.PolicyView{Policy: then}, err
	}
	v := f.State.View()
	p, isBuiltIn := compliance.PatchedAway(v)
	if !isBuiltIn || p.Name != in.Policy {
		var err error
		p, err = state.Policies.Find(v, in.Policy)
		if err != nil {
			return core.PolicyView{}, err
		}
	}
	if !p.Deleted.IsZero() {
		deleted := p.Deleted.Format(time.RFC3339)
		return core.PolicyView{}, core.Errorf(core.CodeNotFound, "policy %q was deleted %s", p.Name, deleted).
			WithObject(core.KindPolicy, p.Name).WithHint("`instar policy history %s` has its versions", p.Name)
	}
	out := f.policyView(v, p)
	route.ReaderOf(ctx).Narrow(&out)
	return out, nil
}

// policyView joins a policy with its violations, exceptions and refusals.
func (f *Feature) policyView(v *state.View, p core.Policy) core.PolicyView {
	out, now := core.PolicyView{Policy: p}, f.Now()
	for _, x := range state.Violations.Prefix(v, core.ViolationID(p.Name, "")) {
		out.Violations = append(out.Violations, x)
	}
	for _, e := range state.Exceptions.All(v) {
		if e.Policy == p.Name && now.Before(e.Until) {
			out.Exceptions = append(out.Exceptions, e)
		}
	}
	for _, r := range state.Refusals.Prefix(v, core.ViolationID(p.Name, "")) {
		out.Refusals = append(out.Refusals, r)
	}
	return out
}

func (f *Feature) listVersions(ctx context.Context, in *PolicyInput) (core.Page[core.PolicyVersion], error) {
	versions, err := f.Versions(ctx, in.Policy)
	return core.Page[core.PolicyVersion]{Items: versions, Seq: f.State.View().Seq()}, err
}

func (f *Feature) listViolations(ctx context.Context, in *violationsInput) (core.Page[core.PolicyViolation], error) {
	v := f.State.View()
	matches := func(x core.PolicyViolation) bool { return in.Service == "" || x.Service == in.Service }
	return route.Page(ctx, in.ListInput, v.Seq(), route.Filter(state.Violations.All(v), matches)), nil
}

func (f *Feature) listExceptions(ctx context.Context, in *route.ListInput) (core.Page[core.PolicyException], error) {
	v, now := f.State.View(), f.Now()
	isValid := func(e core.PolicyException) bool { return now.Before(e.Until) }
	return route.Page(ctx, *in, v.Seq(), route.Filter(state.Exceptions.All(v), isValid)), nil
}
