package policies

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/policy"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// Plan returns the changes that declaring policies would make, and the running services that violate them. It writes
// nothing.
func (f *Feature) Plan(declared []core.DeclaredPolicy) (core.PolicyPlan, error) {
	declared, err := admitPolicies(declared)
	if err != nil {
		return core.PolicyPlan{}, err
	}
	view := f.State.View()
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
	for _, v := range f.askAboutRunning(view, changed) {
		i, _ := slices.BinarySearchFunc(plan.Policies, v.Policy,
			func(c core.PolicyChange, name string) int { return cmp.Compare(c.Name, name) })
		plan.Policies[i].Broken = append(plan.Policies[i].Broken, v)
	}
	return plan, nil
}

// askAboutRunning evaluates policies for all running services.
func (f *Feature) askAboutRunning(r state.Reader, policies []core.Policy) []core.PolicyVerdict {
	var services []policy.Service
	for name := range state.Services.All(r) {
		if s, runs := compliance.RunningService(r, name, f.Now()); runs {
			services = append(services, s)
		}
	}
	now := f.Now()
	var evaluator compliance.Evaluator // not the one of admission, because these policies are not in force
	return evaluator.EvaluateRunning(policies, compliance.ActiveExceptions(r, now), compliance.Nodes(r), services, now)
}

// admitPolicies checks and normalises declared policies.
func admitPolicies(declared []core.DeclaredPolicy) ([]core.DeclaredPolicy, error) {
	out := make([]core.DeclaredPolicy, len(declared))
	for i := range declared {
		var err error
		out[i], err = spec.AdmitPolicy(declared[i])
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(out[:i], func(d core.DeclaredPolicy) bool { return d.Name == out[i].Name }) {
			return nil, core.Errorf(core.CodeInvalid, "policy %q is declared twice", out[i].Name).
				WithObject(core.KindPolicy, out[i].Name)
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

// checkSignatureLevel refuses a policy about signatures while a member cannot read them.
func checkSignatureLevel(r state.Reader, declared []core.DeclaredPolicy) error {
	for i := range declared {
		if !compliance.NeedsSignatures(&declared[i].Spec) {
			continue
		}
		if err := state.CheckLevel(r, fmt.Sprintf("the rule %q", policy.RuleSignatures), core.LevelApplications); err != nil {
			return err
		}
		if rule := declared[i].Spec.Rule; rule != nil && rule.Derived {
			return state.CheckLevel(r, "derived in a rule", core.LevelKeeping)
		}
	}
	return nil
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
