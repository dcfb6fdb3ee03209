package deploy

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/policy"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

const (
	// maxPolicies is the maximum number of policies in force, because every change evaluates all of them.
	maxPolicies = 1000
	// maxExceptionTime is the maximum duration of an exception. A permanent exception belongs into the policy.
	maxExceptionTime = 366 * 24 * time.Hour
)

// PlanPolicies returns the changes that declaring policies would make, and the running services that violate them. It writes nothing.
func (e *Engine) PlanPolicies(declared []core.DeclaredPolicy) (core.PolicyPlan, error) {
	declared, err := admitPolicies(declared)
	if err != nil {
		return core.PolicyPlan{}, err
	}
	view := e.state.View()
	plan, err := planPolicies(view, declared)
	if err != nil {
		return plan, err
	}
	var changed []core.Policy
	for i := range plan.Policies {
		if c := &plan.Policies[i]; c.Action != core.ActionNone {
			changed = append(changed, core.Policy{Name: c.Name, Version: c.To, Spec: specOf(declared, c.Name)})
		}
	}
	if len(changed) == 0 {
		return plan, nil
	}
	for _, v := range e.askAboutRunning(view, changed) {
		i, _ := slices.BinarySearchFunc(plan.Policies, v.Policy, func(c core.PolicyChange, name string) int { return cmp.Compare(c.Name, name) })
		plan.Policies[i].Broken = append(plan.Policies[i].Broken, v)
	}
	return plan, nil
}

// askAboutRunning evaluates policies for all running services.
func (e *Engine) askAboutRunning(r state.Reader, policies []core.Policy) []core.PolicyVerdict {
	var services []policy.Service
	for name := range state.Services.All(r) {
		if s, runs := compliance.RunningService(r, name, e.now()); runs {
			services = append(services, s)
		}
	}
	now := e.now()
	var evaluator compliance.Evaluator // not the one of admission, because these policies are not in force
	return evaluator.EvaluateRunning(policies, compliance.ActiveExceptions(r, now), compliance.Nodes(r), services, now)
}

// ApplyPolicies puts policies in force, in one transaction. expect has the Seq of each policy for which a plan was made; if it has changed, the
// error is CodeConflict. Running services that violate the policies continue.
func (e *Engine) ApplyPolicies(ctx context.Context, meta core.Meta, declared []core.DeclaredPolicy, expect map[string]uint64) (core.PoliciesApplied, error) {
	declared, err := admitPolicies(declared)
	if err != nil {
		return core.PoliciesApplied{}, err
	}
	var out core.PoliciesApplied
	out.Receipt, err = e.state.Update(ctx, meta, func(tx *state.Tx) error {
		plan, err := planPolicies(tx, declared)
		if err != nil {
			return err
		}
		out.Plan = plan
		now := e.now().UTC().Round(0)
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
				Format: core.Format, Name: c.Name, Version: c.To, Digest: digest, Spec: declaredSpec, Declared: now, By: meta.Principal,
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

// DeletePolicy deletes a policy and its exceptions.
func (e *Engine) DeletePolicy(ctx context.Context, meta core.Meta, name string) (core.Receipt, error) {
	if name == core.PolicyPatched {
		return core.Receipt{}, errAlwaysInForce()
	}
	return e.state.Update(ctx, meta, func(tx *state.Tx) error {
		p, err := findPolicy(tx, name)
		if err != nil {
			return err
		}
		now := e.now().UTC().Round(0)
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
func (e *Engine) Except(ctx context.Context, meta core.Meta, name, service string, lasts time.Duration) (core.ExceptionMade, error) {
	if err := identity.CallerOf(ctx).CheckScope(service); err != nil {
		return core.ExceptionMade{}, err
	}
	switch {
	case strings.TrimSpace(meta.Reason) == "":
		return core.ExceptionMade{}, core.Errorf(core.CodeInvalid, "an exception needs a reason").WithHint("-reason TEXT")
	case lasts <= 0 || lasts > maxExceptionTime:
		return core.ExceptionMade{}, core.Errorf(core.CodeInvalid, "an exception can be valid for at most %d days, not %s", maxExceptionTime/24/time.Hour, core.Duration(lasts)).
			WithHint("for a permanent exception change the attribute applies of the policy")
	}
	if err := core.CheckName("service", service); err != nil {
		return core.ExceptionMade{}, err
	}
	var out core.ExceptionMade
	var err error
	out.Receipt, err = e.state.Update(ctx, meta, func(tx *state.Tx) error {
		if _, err := findPolicy(tx, name); err != nil {
			return err
		}
		now := e.now().UTC().Round(0)
		out.Exception = core.PolicyException{
			Format: core.Format, ID: uuid.NewString()[:8], Policy: name, Service: service, Since: now, Until: now.Add(lasts), By: meta.Principal, Reason: meta.Reason,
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
	record, err := e.state.Record(ctx, out.Receipt.Seq)
	for i := range record.Txn.Ops {
		if e, ok := state.Exceptions.Decode(&record.Txn.Ops[i]); ok {
			out.Exception = e // the exception of the first request
		}
	}
	return out, err
}

// Revoke deletes an exception.
func (e *Engine) Revoke(ctx context.Context, meta core.Meta, id string) (core.Receipt, error) {
	if is, ok := state.Exceptions.Get(e.state.View(), id); ok {
		if err := identity.CallerOf(ctx).CheckScope(is.Service); err != nil {
			return core.Receipt{}, err
		}
	}
	return e.state.Update(ctx, meta, func(tx *state.Tx) error {
		if state.Exceptions.Seq(tx, id) == 0 {
			return core.Errorf(core.CodeNotFound, "no exception %q; it may have ended", id).
				WithObject(core.KindException, id).WithHint("`instar policy exceptions` lists the valid ones")
		}
		state.Exceptions.Delete(tx, id)
		compliance.MarkChanged(tx, e.now())
		return nil
	})
}

func errAlwaysInForce() error {
	return core.Errorf(core.CodeInvalid, "the policy %q is always in force", core.PolicyPatched).WithObject(core.KindPolicy, core.PolicyPatched).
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

// admitPolicies checks and normalises declared policies.
func admitPolicies(declared []core.DeclaredPolicy) ([]core.DeclaredPolicy, error) {
	out := make([]core.DeclaredPolicy, len(declared))
	for i := range declared {
		var err error
		if out[i], err = spec.AdmitPolicy(declared[i]); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(out[:i], func(d core.DeclaredPolicy) bool { return d.Name == out[i].Name }) {
			return nil, core.Errorf(core.CodeInvalid, "policy %q is declared twice", out[i].Name).WithObject(core.KindPolicy, out[i].Name)
		}
	}
	return out, nil
}

func specOf(declared []core.DeclaredPolicy, name string) core.PolicySpec {
	i := slices.IndexFunc(declared, func(d core.DeclaredPolicy) bool { return d.Name == name })
	return declared[i].Spec
}

// planPolicies compares declared policies with the stored ones.
func planPolicies(r state.Reader, declared []core.DeclaredPolicy) (core.PolicyPlan, error) {
	if err := state.CheckLevel(r, "a policy", core.LevelPolicies); err != nil {
		return core.PolicyPlan{}, err
	}
	if err := checkSignatureLevel(r, declared); err != nil {
		return core.PolicyPlan{}, err
	}
	plan := core.PolicyPlan{Policies: make([]core.PolicyChange, 0, len(declared))}
	for i := range declared {
		d := &declared[i]
		if d.Name == core.PolicyPatched {
			return plan, errAlwaysInForce()
		}
		c := core.PolicyChange{Name: d.Name, Action: core.ActionCreate, Seq: state.Policies.Seq(r, d.Name)}
		digest, err := core.DigestJSON(d.Spec)
		if err != nil {
			return plan, err
		}
		was, known := state.Policies.Get(r, d.Name)
		c.To = was.Version + 1
		if known && was.Deleted.IsZero() {
			c.From, c.Action = was.Version, core.ActionUpdate
			if was.Digest == digest {
				c.Action, c.To = core.ActionNone, was.Version
			}
		} else {
			was.Spec = core.PolicySpec{}
		}
		c.Diff = diffPolicies(&was.Spec, &d.Spec)
		plan.Policies = append(plan.Policies, c)
	}
	slices.SortFunc(plan.Policies, func(a, b core.PolicyChange) int { return cmp.Compare(a.Name, b.Name) })
	return plan, nil
}

// diffPolicies returns the attributes that differ.
func diffPolicies(was, is *core.PolicySpec) []core.Diff {
	var out []core.Diff
	compare := func(path, old, now string) {
		if old != now {
			out = append(out, core.Diff{Path: path, Old: old, New: now})
		}
	}
	compare("level", string(was.Level), string(is.Level))
	compare("applies", was.Applies, is.Applies)
	compare("require", was.Require, is.Require)
	before, after := ruleFields(was.Rule), ruleFields(is.Rule)
	names := make([]string, 0, len(before)+len(after))
	for name := range before {
		names = append(names, name)
	}
	for name := range after {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		compare("rule."+name, before[name], after[name])
	}
	compare("message", was.Message, is.Message)
	return out
}

// ruleFields returns the options of a built-in rule as text.
func ruleFields(rule *core.PolicyRule) map[string]string {
	out := map[string]string{}
	if rule == nil {
		return out
	}
	data, err := json.Marshal(rule)
	if err != nil {
		return map[string]string{"name": rule.Name}
	}
	var fields map[string]any
	if json.Unmarshal(data, &fields) != nil {
		return map[string]string{"name": rule.Name}
	}
	for name, value := range fields {
		if text, plain := value.(string); plain {
			out[name] = text
			continue
		}
		if text, err := json.Marshal(value); err == nil {
			out[name] = string(text)
		} else {
			out[name] = fmt.Sprint(value)
		}
	}
	return out
}

// checkSignatureLevel refuses a policy about signatures while a member cannot read them.
func checkSignatureLevel(r state.Reader, declared []core.DeclaredPolicy) error {
	for i := range declared {
		if !compliance.NeedsSignatures(&declared[i].Spec) {
			continue
		}
		if err := state.CheckLevel(r, fmt.Sprintf("the rule %q", policy.RuleSignatures), core.LevelApplications); err != nil {
			return err
		}
	}
	return nil
}
