package server

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/state"
)

// Policies has the commands on policies and exceptions.
type Policies interface {
	PlanPolicies(declared []core.DeclaredPolicy) (core.PolicyPlan, error)
	ApplyPolicies(ctx context.Context, meta core.Meta, declared []core.DeclaredPolicy, expect map[string]uint64) (core.PoliciesApplied, error)
	DeletePolicy(ctx context.Context, meta core.Meta, name string) (core.Receipt, error)
	ReplayPolicies(ctx context.Context, request core.ReplayRequest) (core.PolicyReplay, error)
	PolicyHistory(ctx context.Context, name string) ([]core.PolicyVersion, error)
	Except(ctx context.Context, meta core.Meta, policy, service string, lasts time.Duration) (core.ExceptionMade, error)
	Revoke(ctx context.Context, meta core.Meta, exception string) (core.Receipt, error)
}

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
	WriteInput
	Body struct {
		Policies []core.DeclaredPolicy `json:"policies" maxItems:"1000"`
		Expect   map[string]uint64     `json:"expect,omitempty" doc:"Refuse with conflict if a named policy is no longer at this seq"`
	}
}

type exceptInput struct {
	WriteInput
	Body struct {
		Policy  string        `json:"policy" maxLength:"63"`
		Service string        `json:"service" maxLength:"63" doc:"The service need not exist yet"`
		For     core.Duration `json:"for" doc:"How long the exception is valid, such as 24h"`
	}
}

func (s *server) registerPolicies(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/policies", "list-policies", "Policies in force, with their violations"),
		func(_ context.Context, in *ListInput) (*pageOutput[core.PolicyView], error) {
			v := s.State.View()
			return page(*in, v.Seq(), func(yield func(string, core.PolicyView) bool) {
				for _, p := range compliance.ActivePolicies(v) {
					if !yield(p.Name, s.policyView(v, p)) {
						return
					}
				}
			}), nil
		})
	huma.Register(api, op(http.MethodGet, "/v1/policies/{policy}", "show-policy", "One policy in force, with its violations"), s.showPolicy)
	huma.Register(api, op(http.MethodGet, "/v1/policies/{policy}/history", "policy-history", "All versions of a policy, newest first"),
		func(ctx context.Context, in *PolicyInput) (*pageOutput[core.PolicyVersion], error) {
			versions, err := s.Operations.PolicyHistory(ctx, in.Policy)
			if err != nil {
				return nil, s.problem(ctx, err)
			}
			return &pageOutput[core.PolicyVersion]{Body: core.Page[core.PolicyVersion]{Items: versions, Seq: s.State.View().Seq()}}, nil
		})
	huma.Register(api, op(http.MethodPost, "/v1/policies/plan", "plan-policies", "Changes that declaring policies would make, and running services that violate them"),
		func(ctx context.Context, in *planPoliciesInput) (*output[core.PolicyPlan], error) {
			plan, err := s.Operations.PlanPolicies(in.Body.Policies)
			if err != nil {
				return nil, s.problem(ctx, err)
			}
			return &output[core.PolicyPlan]{Body: plan}, nil
		})
	huma.Register(api, op(http.MethodPost, "/v1/policies", "apply-policies", "Declare policies; running services continue"),
		func(ctx context.Context, in *applyPoliciesInput) (*output[core.PoliciesApplied], error) {
			out, err := s.Operations.ApplyPolicies(ctx, s.meta(ctx, in.WriteInput, "policy.apply"), in.Body.Policies, in.Body.Expect)
			if err != nil {
				return nil, s.problem(ctx, err)
			}
			return &output[core.PoliciesApplied]{Body: out}, nil
		})
	huma.Register(api, op(http.MethodDelete, "/v1/policies/{policy}", "delete-policy", "Delete a policy and its exceptions"),
		func(ctx context.Context, in *struct {
			WriteInput
			PolicyInput
		},
		) (*output[core.Receipt], error) {
			return receipt(ctx, s, func() (core.Receipt, error) {
				return s.Operations.DeletePolicy(ctx, s.meta(ctx, in.WriteInput, "policy.delete"), in.Policy)
			})
		})
	huma.Register(api, op(http.MethodPost, "/v1/policies/replay", "replay-policies", "Past changes that policies would have refused"),
		func(ctx context.Context, in *struct{ Body core.ReplayRequest }) (*output[core.PolicyReplay], error) {
			out, err := s.Operations.ReplayPolicies(ctx, in.Body)
			if err != nil {
				return nil, s.problem(ctx, err)
			}
			return &output[core.PolicyReplay]{Body: out}, nil
		})
	s.registerCompliance(api)
}

// registerCompliance registers the operations on violations and exceptions.
func (s *server) registerCompliance(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/policy-violations", "list-violations", "Running services that violate a policy"),
		func(_ context.Context, in *struct {
			ListInput
			Service string `query:"service" maxLength:"63"`
		},
		) (*pageOutput[core.PolicyViolation], error) {
			v := s.State.View()
			of := func(x core.PolicyViolation) bool { return in.Service == "" || x.Service == in.Service }
			same := func(_ string, x core.PolicyViolation) core.PolicyViolation { return x }
			return page(in.ListInput, v.Seq(), mapTable(state.Violations.All(v), of, same)), nil
		})
	huma.Register(api, op(http.MethodGet, "/v1/policy-exceptions", "list-exceptions", "Valid exceptions from policies"),
		func(_ context.Context, in *ListInput) (*pageOutput[core.PolicyException], error) {
			v, now := s.State.View(), s.Now()
			lasts := func(e core.PolicyException) bool { return now.Before(e.Until) }
			same := func(_ string, e core.PolicyException) core.PolicyException { return e }
			return page(*in, v.Seq(), mapTable(state.Exceptions.All(v), lasts, same)), nil
		})
	huma.Register(api, op(http.MethodPost, "/v1/policy-exceptions", "except-policy", "Create an exception from a policy for a service; Instar-Reason is required"),
		func(ctx context.Context, in *exceptInput) (*output[core.ExceptionMade], error) {
			out, err := s.Operations.Except(ctx, s.meta(ctx, in.WriteInput, "policy.except"), in.Body.Policy, in.Body.Service, in.Body.For.Std())
			if err != nil {
				return nil, s.problem(ctx, err)
			}
			return &output[core.ExceptionMade]{Body: out}, nil
		})
	huma.Register(api, op(http.MethodDelete, "/v1/policy-exceptions/{exception}", "revoke-exception", "Revoke an exception"),
		func(ctx context.Context, in *struct {
			WriteInput
			Exception string `path:"exception" maxLength:"64" doc:"Its id"`
		},
		) (*output[core.Receipt], error) {
			return receipt(ctx, s, func() (core.Receipt, error) {
				return s.Operations.Revoke(ctx, s.meta(ctx, in.WriteInput, "policy.revoke"), in.Exception)
			})
		})
}

func (s *server) showPolicy(ctx context.Context, in *struct {
	PolicyInput
	AtInput
},
) (*output[core.PolicyView], error) {
	if in.At != 0 {
		then, err := get(ctx, s, core.KindPolicy, state.Policies, in.Policy, in.At)
		if err != nil {
			return nil, err
		}
		return &output[core.PolicyView]{Body: core.PolicyView{Policy: then.Body}}, nil
	}
	v := s.State.View()
	if p, is := compliance.PatchedAway(v); is && p.Name == in.Policy {
		return s.policyAnswer(ctx, v, p), nil
	}
	p, err := state.Policies.Find(v, in.Policy)
	if err == nil && !p.Deleted.IsZero() {
		err = core.Errorf(core.CodeNotFound, "policy %q was deleted %s", p.Name, p.Deleted.Format(time.RFC3339)).
			WithObject(core.KindPolicy, p.Name).WithHint("`instar policy history %s` has its versions", p.Name)
	}
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	return s.policyAnswer(ctx, v, p), nil
}

// policyAnswer returns a policy as the caller may read it.
func (s *server) policyAnswer(ctx context.Context, v *state.View, p core.Policy) *output[core.PolicyView] {
	out := &output[core.PolicyView]{Body: s.policyView(v, p)}
	readerOf(ctx).narrow(&out.Body)
	return out
}

// policyView joins a policy with its violations, exceptions and refusals.
func (s *server) policyView(v *state.View, p core.Policy) core.PolicyView {
	out, now := core.PolicyView{Policy: p}, s.Now()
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
