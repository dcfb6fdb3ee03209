package spec

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/signature"
	"github.com/instarhq/instar/core/policy"
)

var (
	caseSchema = &hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{
			{Name: "breaks"},
			{Name: "keeps"},
			{Name: "message"},
			{Name: "now"},
			{Name: "ages"},
			{Name: "unknown"},
			{Name: "signed_by"},
		},
		Blocks: []hcl.BlockHeaderSchema{
			{Type: "service", LabelNames: []string{"name"}},
			{Type: "previous", LabelNames: []string{"name"}},
			{Type: "change"},
			{Type: "node", LabelNames: []string{"name"}},
			{Type: "vulnerability", LabelNames: []string{"id"}},
		},
	}
	changeSchema = &hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{{Name: "verb"}, {Name: "principal"}, {Name: "role"}, {Name: "reason"}},
	}
	vulnerabilitySchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
		{Name: "severity"}, {Name: "package"}, {Name: "version"}, {Name: "fixed"}, {Name: "exploited"}, {Name: "age"},
	}}
	caseNodeSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "labels"}, {Name: "drivers"}}}
)

// caseTime is the default time of a test: a Wednesday at noon.
var caseTime = time.Date(2026, 1, 7, 12, 0, 0, 0, time.UTC)

// PolicyCases returns the tests of policies, in the order of the files.
func (s *Sources) PolicyCases(opts Options) ([]policy.Case, hcl.Diagnostics) {
	e := newEvaluation(s, opts, "test", "config")
	e.others = append(e.others, "policy")
	e.run(opts)
	if e.diags.HasErrors() {
		return nil, e.diags
	}
	return e.cases, e.diags
}

// policyCase reads a test block.
func (e *evaluation) policyCase(block *hcl.Block) {
	name := block.Labels[0]
	if first, twice := e.places.exact(pathOf("test", name)); twice {
		e.duplicate("test", name, block.DefRange, first)
		return
	}
	f := e.read(block, caseSchema, "test", name)
	c := policy.Case{Name: name, Breaks: f.texts("breaks"), Keeps: f.texts("keeps"), Message: f.text("message", "")}
	if len(c.Breaks)+len(c.Keeps) == 0 {
		f.require("expectation",
			`A test needs breaks or keeps, the policies that its service violates or keeps: breaks = ["own-images"].`)
	}
	c.Question.Now = f.time("now", caseTime)
	service := policy.Service{}
	if block := f.one("service"); block != nil {
		service.Name = block.Labels[0]
		service.Declared = *f.caseService(block)
		service.Declared.Signatures, service.Declared.SignedBy = &core.Signatures{}, f.keys("signed_by")
	} else {
		f.require("service", `A test needs the service for which the policies are evaluated: service "web" { … }.`)
	}
	contents := policy.Contents{Unknown: f.texts("unknown")}
	f.each("vulnerability", func(id string, block *hcl.Block) {
		contents.Open = append(contents.Open, f.caseVulnerability(id, block, c.Question.Now))
	})
	service.Declared.Contents = func() policy.Contents { return contents }
	var before *core.Spec
	if block := f.one("previous"); block != nil {
		service.Previous = f.caseService(block)
		before = service.Previous.Spec
	}
	service.Differences = Diff(before, service.Declared.Spec, nil)
	if f.given("ages") {
		for _, text := range f.texts("ages") {
			age, err := ParseDuration(text)
			if err != nil {
				f.addError("Invalid duration", sentence(err.Error()), f.place("ages"))
			}
			service.Instances = append(service.Instances, core.Instance{
				Service: service.Name, Created: c.Question.Now.Add(-age), Desired: core.DesiredRun,
			})
		}
	} else {
		c.Question.Change = f.caseChange()
	}
	f.each("node", func(name string, block *hcl.Block) {
		c.Question.Nodes = append(c.Question.Nodes, f.caseNode(name, block))
	})
	c.Question.Services = []policy.Service{service}
	e.cases = append(e.cases, c)
}

// keys reads public keys.
func (f *fields) keys(name string) []string {
	keys := f.texts(name)
	for _, key := range keys {
		if _, err := signature.Keys(key); err != nil {
			f.addError("Invalid key", sentence(err.Error()), f.place(name))
		}
	}
	return keys
}

// caseService reads a service of a test. Other tests may have services with the same name.
func (f *fields) caseService(block *hcl.Block) *policy.State {
	alone := *f.evaluation
	alone.places, alone.set, alone.diags = places{}, core.Set{}, nil
	alone.service(block)
	f.add(slices.DeleteFunc(alone.diags, func(d *hcl.Diagnostic) bool { return d.Severity != hcl.DiagError }))
	if len(alone.set.Services) == 0 {
		return &policy.State{Spec: &core.Spec{}}
	}
	d := &alone.set.Services[0]
	Normalise(d)
	return Pinned(d)
}

// Pinned returns a declared service in the form for policies. No driver has determined the digest of its artifact, so
// it has the declared checksum, or else a made-up digest.
func Pinned(d *core.Declared) *policy.State {
	s := d.Spec
	switch a := &s.Artifact; {
	case a.Checksum != "":
		a.Digest = core.Digest(a.Checksum)
	case a.Source != "":
		a.Digest = core.DigestBytes([]byte(a.Source))
	}
	return &policy.State{Count: d.Count, Spec: &s, Scale: d.Scale}
}

func (f *fields) caseChange() *policy.Change {
	change := &policy.Change{Verb: "apply", Principal: "user:test", Role: core.AccessOperator}
	block := f.one("change")
	if block == nil {
		return change
	}
	c := f.read(block, changeSchema, below(f.path, "change")...)
	change.Verb, change.Principal = c.text("verb", change.Verb), c.text("principal", change.Principal)
	change.Role, change.Reason = core.AccessRole(c.text("role", string(change.Role))), c.text("reason", "")
	if !slices.Contains(policy.Verbs, change.Verb) {
		f.addError("Unknown change", fmt.Sprintf("No change named %q.%s Use one of %s.",
			change.Verb, suggest(change.Verb, policy.Verbs), names(policy.Verbs)), c.place("verb"))
	}
	return change
}

func (f *fields) caseVulnerability(id string, block *hcl.Block, now time.Time) core.Vulnerability {
	v := f.read(block, vulnerabilitySchema, below(f.path, "vulnerability", id)...)
	return core.Vulnerability{
		ID: id, Package: v.text("package", "package"), Version: v.text("version", "1.0"),
		Severity: core.AdvisorySeverity(v.text("severity", string(core.AdvisoryCritical))),
		Fixed:    v.texts("fixed"), Exploited: v.flag("exploited"), Since: now.Add(-v.duration("age", 0, true).Std()),
	}
}

func (f *fields) caseNode(name string, block *hcl.Block) core.Node {
	n := f.read(block, caseNodeSchema, below(f.path, "node", name)...)
	node := core.Node{Name: name, Labels: n.textMap("labels")}
	for _, driver := range n.texts("drivers") {
		node.Targets = append(node.Targets, core.Target{Kind: core.DriverCompute, Driver: driver, Healthy: true})
	}
	return node
}

// textMap reads a map of texts.
func (f *fields) textMap(name string) map[string]string {
	v, _, ok := f.value(name, cty.Map(cty.String))
	if !ok {
		return nil
	}
	out := map[string]string{}
	for key, element := range v.AsValueMap() {
		if !element.IsNull() {
			out[key] = element.AsString()
		}
	}
	return out
}

// time reads a date and a time in UTC, or in a zone as in 2026-12-19T18:00:00+01:00.
func (f *fields) time(name string, fallback time.Time) time.Time {
	text := f.text(name, "")
	if text == "" {
		return fallback
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02 15:04"} {
		if t, err := time.Parse(layout, text); err == nil {
			return t
		}
		text = normalTime(text)
	}
	f.addError("Invalid time",
		fmt.Sprintf(`%q is not a valid date with a time. Examples: "2026-12-19 18:00" (UTC), "2026-12-19T18:00:00+01:00".`,
			text), f.place(name))
	return fallback
}
