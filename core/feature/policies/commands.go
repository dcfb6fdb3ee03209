package policies

import (
	"context"
	"strings"
	"time"
	"uuid"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// maxPolicies is the maximum number of policies in force, because every change evaluates all of them.
const maxPolicies = 1000

// Feature has the commands, the loop and the routes of policies. All fields are required.
type Feature struct {
	State   *state.State
	Engine  *deploy.Engine
	History History
	Now     func() time.Time
}

// History reads earlier versions and records from the local replica.
type History interface {
	core.Reader
	core.Feed
	Record(ctx context.Context, seq uint64) (core.Record, error)
}

// Apply puts policies in force, in one transaction. expect has the Seq of each policy for which a plan was made; if it
// has changed, the error is CodeConflict. Running services that violate the policies continue.
func (f *Feature) Apply(
	ctx context.Context, meta core.Meta, declared []core.DeclaredPolicy, expect map[string]uint64,
) (core.PoliciesApplied, error) {
	declared, err := admitPolicies(declared)
	if err != nil {
		return core.PoliciesApplied{}, err
	}
	var out core.PoliciesApplied
	out.Receipt, err = f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		plan, err := planPolicies(tx, declared)
		if err != nil {
			return err
		}
		out.Plan = plan
		now := f.Now().UTC().Round(0)
		for i := range plan.Policies {
			c := &plan.Policies[i]
			if seq, planned := expect[c.Name]; planned && seq != c.Seq && c.Action != core.ActionNone {
				return core.Errorf(core.CodeConflict, "policy %q has changed since the plan", c.Name).
					WithObject(core.KindPolicy, c.Name).WithHint("make a new plan, check it, and apply it")
			}
			if c.Action == core.ActionNone {
				continue
			}
			declaredSpec := specOf(declared, c.Name)
			digest, err := core.DigestJSON(declaredSpec)
			if err != nil {
				return err
			}
			state.Policies.Put(tx, c.Name, core.Policy{
				Format: core.Format, Name: c.Name, Version: c.To, Digest: digest, Spec: declaredSpec, Declared: now,
				By: meta.Principal,
			})
		}
		if !plan.Changes() {
			return nil
		}
		if n := len(compliance.ActivePolicies(tx)); n > maxPolicies {
			return core.Errorf(core.CodeTooLarge, "%d policies are too many: at most %d can be in force", n, maxPolicies).
				WithHint("one policy can apply to many services: merge similar ones")
		}
		compliance.MarkChanged(tx, now)
		return nil
	})
	return out, err
}

// Delete deletes a policy and its exceptions.
func (f *Feature) Delete(ctx context.Context, meta core.Meta, name string) (core.Receipt, error) {
	if name == core.PolicyPatched {
		return core.Receipt{}, errAlwaysInForce()
	}
	return f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		p, err := findPolicy(tx, name)
		if err != nil {
			return err
		}
		now := f.Now().UTC().Round(0)
		p.Deleted = now
		state.Policies.Put(tx, name, p)
		for id, e := range state.Exceptions.All(tx) {
			if e.Policy == name {
				state.Exceptions.Delete(tx, id)
			}
		}
		compliance.MarkChanged(tx, now)
		return nil
	})
}

// Except creates an exception from a policy for a service, which need not exist yet.
func (f *Feature) Except(
	ctx context.Context, meta core.Meta, name, service string, lasts time.Duration,
) (core.ExceptionMade, error) {
	if err := identity.CallerOf(ctx).CheckScope(service); err != nil {
		return core.ExceptionMade{}, err
	}
	switch {
	case strings.TrimSpace(meta.Reason) == "":
		return core.ExceptionMade{}, core.Errorf(core.CodeInvalid, "an exception needs a reason").WithHint("-reason TEXT")
	case lasts <= 0 || lasts > compliance.MaxExceptionTime:
		return core.ExceptionMade{}, core.Errorf(core.CodeInvalid, "an exception can be valid for at most %d days, not %s",
			compliance.MaxExceptionTime/24/time.Hour, core.Duration(lasts)).
			WithHint("for a permanent exception change the attribute applies of the policy")
	}
	if err := core.CheckName("service", service); err != nil {
		return core.ExceptionMade{}, err
	}
	var out core.ExceptionMade
	var err error
	out.Receipt, err = f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		if _, err := findPolicy(tx, name); err != nil {
			return err
		}
		now := f.Now().UTC().Round(0)
		out.Exception = core.PolicyException{
			Format: core.Format, ID: uuid.New().String()[:8], Policy: name, Service: service, Since: now,
			Until: now.Add(lasts), By: meta.Principal, Reason: meta.Reason,
		}
		if state.Exceptions.Seq(tx, out.Exception.ID) != 0 {
			return core.Errorf(core.CodeUnavailable, "the id %s is taken: try again", out.Exception.ID)
		}
		state.Exceptions.Put(tx, out.Exception.ID, out.Exception)
		compliance.MarkChanged(tx, now)
		return nil
	})
	if err != nil || !out.Receipt.Replayed {
		return out, err
	}
	out.Exception, err = deploy.FirstResult(ctx, f.Engine, out.Receipt, state.Exceptions)
	return out, err
}

// Revoke deletes an exception.
func (f *Feature) Revoke(ctx context.Context, meta core.Meta, id string) (core.Receipt, error) {
	if is, ok := state.Exceptions.Get(f.State.View(), id); ok {
		if err := identity.CallerOf(ctx).CheckScope(is.Service); err != nil {
			return core.Receipt{}, err
		}
	}
	return f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		if state.Exceptions.Seq(tx, id) == 0 {
			return core.Errorf(core.CodeNotFound, "no exception %q; it may have ended", id).
				WithObject(core.KindException, id).WithHint("`instar policy exceptions` lists the valid ones")
		}
		state.Exceptions.Delete(tx, id)
		compliance.MarkChanged(tx, f.Now())
		return nil
	})
}

func errAlwaysInForce() error {
	return core.Errorf(core.CodeInvalid, "the policy %q is always in force", core.PolicyPatched).
		WithObject(core.KindPolicy, core.PolicyPatched).
		WithHint("`instar policy except %s SERVICE -for 24h -reason TEXT` creates an exception", core.PolicyPatched)
}

func findPolicy(r state.Reader, name string) (core.Policy, error) {
	if p, is := compliance.PatchedAway(r); is && name == p.Name {
		return p, nil
	}
	p, ok := state.Policies.Get(r, name)
	if !ok || !p.Deleted.IsZero() {
		return p, core.Errorf(core.CodeNotFound, "no policy named %q is in force", name).
			WithObject(core.KindPolicy, name).WithHint("`instar policy list` lists the policies in force")
	}
	return p, nil
}
