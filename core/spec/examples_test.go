package spec_test

import (
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/policy"
	"github.com/instarhq/instar/core/spec"
)

// TestExamplePolicies runs the tests of the example policies.
func TestExamplePolicies(t *testing.T) {
	sources, diags := spec.Load([]string{"../../examples/policies"})
	if diags.HasErrors() {
		t.Fatal(text(t, diags, sources.Files()))
	}
	declared, diags := sources.Policies(spec.Options{})
	cases, more := sources.PolicyCases(spec.Options{})
	diags = append(diags, more...)
	if len(diags) > 0 || len(cases) == 0 {
		t.Fatalf("%d tests\n%s", len(cases), text(t, diags, sources.Files()))
	}
	policies := make([]core.Policy, len(declared))
	for i, d := range declared {
		policies[i] = core.Policy{Name: d.Name, Spec: d.Spec}
	}
	set := policy.Compile(policies)
	for i := range cases {
		if wrong := set.Try(&cases[i]); len(wrong) > 0 {
			t.Errorf("%s: %q", cases[i].Name, wrong)
		}
	}
}

// TestExamples checks that the examples of the repository are valid.
func TestExamples(t *testing.T) {
	for example, variables := range map[string]map[string]string{
		"../../examples/shop":        {"version": "1"},
		"../../examples/hello":       nil,
		"../../examples/calls":       nil,
		"../../examples/scaling":     nil,
		"../../examples/canary":      nil,
		"../../examples/django":      nil,
		"../../examples/patching":    nil,
		"../../examples/environment": nil,
		"../../examples/volume":      nil,
	} {
		sources, diags := spec.Load([]string{example})
		if diags.HasErrors() {
			t.Fatal(text(t, diags, sources.Files()))
		}
		set, diags := sources.Evaluate(spec.Options{Variables: variables, Schemas: testDrivers})
		if len(diags) > 0 {
			t.Errorf("%s:\n%s", example, text(t, diags, sources.Files()))
		}
		if len(set.Services) == 0 {
			t.Errorf("%s declares no service", example)
		}
	}
}
