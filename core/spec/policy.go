package spec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/policy"
)

var policySchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{{Name: "level"}, {Name: "applies"}, {Name: "require"}, {Name: "message"}},
	Blocks:     []hcl.BlockHeaderSchema{{Type: "rule", LabelNames: []string{"name"}}},
}

var windowSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{{Name: "from", Required: true}, {Name: "to", Required: true}, {Name: "zone"}},
}

// Policies returns the policies that the files declare with these variables, normalised, checked and sorted by name. It
// returns none if there are errors.
func (s *Sources) Policies(opts Options) ([]core.DeclaredPolicy, hcl.Diagnostics) {
	e := newEvaluation(s, opts, "policy")
	e.others = append(e.others, "test")
	e.run(opts)
	if e.diags.HasErrors() {
		return nil, e.diags
	}
	slices.SortFunc(e.policies, func(a, b core.DeclaredPolicy) int { return strings.Compare(a.Name, b.Name) })
	return e.policies, e.diags
}

// AdmitPolicy normalises and checks a policy from the API.
func AdmitPolicy(p core.DeclaredPolicy) (core.DeclaredPolicy, error) {
	p.Spec = normalPolicy(p.Spec)
	var faults []fault
	if err := core.CheckName("policy", p.Name); err != nil {
		faults = append(faults, fault{pathOf("policy", p.Name), "Invalid name", sentence(err.Error())})
	}
	for _, f := range policy.Check(&p.Spec) {
		faults = append(faults, fault{below(pathOf("policy", p.Name), f.Path...), "Invalid policy", policyFault(f)})
	}
	if err := faultsError(faults); err != nil {
		return core.DeclaredPolicy{}, err
	}
	return p, nil
}

func policyFault(f policy.Fault) string {
	text := sentence(f.Text)
	if f.Unknown == "" {
		return text
	}
	if hint := suggest(f.Unknown, f.Known); hint != "" {
		return text + hint
	}
	return fmt.Sprintf("%s Use one of %s.", text, names(f.Known))
}

// normalPolicy sorts lists, and formats times in the canonical way.
func normalPolicy(s core.PolicySpec) core.PolicySpec {
	s.Applies, s.Require, s.Message = strings.TrimSpace(s.Applies), strings.TrimSpace(s.Require),
		strings.TrimSpace(s.Message)
	if s.Rule == nil {
		return s
	}
	r := *s.Rule
	set := func(list []string) []string { return slices.Compact(sorted(list, strings.Compare)) }
	r.Registries, r.Drivers, r.Verbs = set(r.Registries), set(r.Drivers), set(r.Verbs)
	r.Windows = normalWindows(r.Windows)
	s.Rule = &r
	return s
}

// policy reads a policy block.
func (e *evaluation) policy(block *hcl.Block) {
	name := block.Labels[0]
	if first, twice := e.places.exact(pathOf("policy", name)); twice {
		e.duplicate("policy", name, block.DefRange, first)
		return
	}
	f := e.read(block, policySchema, "policy", name)
	if err := core.CheckName("policy", name); err != nil {
		e.addError("Invalid name", sentence(err.Error()), block.LabelRanges[0])
	}
	before := len(e.diags)
	p := core.DeclaredPolicy{Name: name, Spec: core.PolicySpec{
		Level: core.PolicyLevel(f.text("level", "")), Applies: f.text("applies", ""), Require: f.text("require", ""),
		Message: f.text("message", ""),
		Rule:    f.rule(),
	}}
	if !f.given("level") {
		f.require("level", `A policy needs a level: "observe" only records violations, "warn" also shows them to the `+
			`user, and "deny" refuses the change.`)
	}
	if e.diags[before:].HasErrors() {
		return
	}
	written := p.Spec
	p.Spec = normalPolicy(p.Spec)
	written.Rule = p.Spec.Rule
	for _, fault := range policy.Check(&written) { // positions of errors refer to the conditions as written
		e.addError("Invalid policy", policyFault(fault), f.faultRange(fault))
	}
	for _, doubt := range policy.Doubts(&written) {
		e.addWarning("Condition may fail for some services", policyFault(doubt), f.faultRange(doubt))
	}
	e.policies = append(e.policies, p)
}

// rule reads the built-in rule of a policy.
func (f *fields) rule() *core.PolicyRule {
	blocks := f.content.Blocks.OfType("rule")
	if len(blocks) == 0 {
		return nil
	}
	block := blocks[0]
	if len(blocks) > 1 {
		f.addError("Several rules",
			fmt.Sprintf("A policy can have only one rule. Write a separate policy for each. The first rule is at %s.",
				position(block.DefRange)), blocks[1].DefRange)
	}
	name := block.Labels[0]
	options, is := policy.Options(name)
	if !is {
		f.addError("Unknown rule",
			fmt.Sprintf("No rule named %q.%s The rules are %s. For anything else, write a condition with require.",
				name, suggest(name, policy.Rules()), names(policy.Rules())), block.LabelRanges[0])
		return nil
	}
	schema := &hcl.BodySchema{}
	for _, o := range options {
		if o == "window" {
			schema.Blocks = []hcl.BlockHeaderSchema{{Type: o, LabelNames: []string{"name"}}}
			continue
		}
		schema.Attributes = append(schema.Attributes, hcl.AttributeSchema{Name: o})
	}
	r := f.read(block, schema, below(f.path, "rule")...)
	rule := &core.PolicyRule{
		Name: name, Verbs: r.texts("verbs"), Keys: r.texts("keys"), Least: int(r.integer("least", 0)), Most: r.amounts(),
	}
	switch name {
	case "registries":
		rule.Registries = r.texts("allow")
	case "drivers":
		rule.Drivers = r.texts("allow")
	}
	if r.given("age") {
		rule.MaxAge = r.duration("age", 0, true)
	}
	rule.Windows, rule.Derived = r.windows(), r.flag("derived")
	rule.Severity, rule.Fixable, rule.Exploited, rule.Known = core.AdvisorySeverity(r.text("severity", "")),
		r.flag("fixable"), r.flag("exploited"), r.flag("known")
	if r.given("grace") {
		rule.Grace = r.duration("grace", 0, true)
	}
	return rule
}

// faultRange returns the position of an error in a policy: if possible, that of the word in a condition.
func (f *fields) faultRange(fault policy.Fault) hcl.Range {
	rng, ok := f.places.find(below(f.path, fault.Path...))
	switch {
	case !ok:
		return f.body
	case fault.Line > 0:
		return f.sources.within(rng, fault.Line, fault.Column)
	}
	return rng
}
