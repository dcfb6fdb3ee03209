package spec_test

import (
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/policy"
	"github.com/instarhq/instar/core/spec"
)

// TestPolicyDiagnostics reads invalid policies and compares the diagnostics.
func TestPolicyDiagnostics(t *testing.T) {
	files, err := filepath.Glob("testdata/policies/bad/*.hcl")
	if err != nil || len(files) == 0 {
		t.Fatalf("no cases: %v", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			sources, diags := spec.Load([]string{file})
			if !diags.HasErrors() {
				_, diags = sources.Policies(spec.Options{})
			}
			golden(t, strings.TrimSuffix(file, ".hcl")+".txt", text(t, diags, sources.Files()))
			for _, d := range spec.Diagnostics(diags) {
				if d.File == "" || d.Line == 0 || d.Column == 0 {
					t.Errorf("it is about no place: %+v", d)
				}
			}
		})
	}
}

const goodPolicies = `
variable "registry" {
  default = "registry.example"
}

policy "weekend" {
  level = "deny"
  rule "freeze" {
    window "weekend" {
      from = "Friday 16.00"
      to   = "monday 8:00"
      zone = "Europe/Berlin"
    }
    window "christmas" {
      from = "2026-12-24T12:00"
      to   = "2026-12-27 0:00"
    }
    verbs = ["return", "apply", "apply"]
  }
}

policy "own-images" {
  level   = "warn"
  applies = "service.compute.driver == 'docker'"
  require = <<-EOT
    service.artifact.registry == '${var.registry}'
      && service.artifact.tag != 'latest'
  EOT
  message = "images come from ${var.registry}"
}

policy "small" {
  level = "observe"
  rule "limits" {
    cpu    = "2 cores"
    memory = "1 GiB"
  }
}
`

// TestPolicies reads policies in the formats of different editors.
func TestPolicies(t *testing.T) {
	want := []core.DeclaredPolicy{
		{Name: "own-images", Spec: core.PolicySpec{
			Level: core.PolicyWarns, Applies: "service.compute.driver == 'docker'", Message: "images come from registry.example",
			Require: "service.artifact.registry == 'registry.example'\n  && service.artifact.tag != 'latest'",
		}},
		{
			Name: "small", Spec: core.PolicySpec{
				Level: core.PolicyObserves,
				Rule:  &core.PolicyRule{Name: "limits", Most: core.Resources{CPU: 2000, Memory: 1 << 30}},
			},
		},
		{Name: "weekend", Spec: core.PolicySpec{Level: core.PolicyDenies, Rule: &core.PolicyRule{
			Name: "freeze", Verbs: []string{"apply", "return"}, Windows: []core.PolicyWindow{
				{Name: "christmas", From: "2026-12-24 12:00", To: "2026-12-27 00:00", Zone: "UTC"},
				{Name: "weekend", From: "Fri 16:00", To: "Mon 08:00", Zone: "Europe/Berlin"},
			},
		}}},
	}
	for name, content := range map[string]string{
		"as on Unix":             goodPolicies,
		"as on Windows":          "\uFEFF" + strings.ReplaceAll(goodPolicies, "\n", "\r\n"),
		"with spaces of the web": strings.ReplaceAll(goodPolicies, " = ", "\u00A0=\u00A0"),
	} {
		dir := write(t, map[string]string{"policies.hcl": content})
		sources, diags := spec.Load([]string{dir})
		if diags.HasErrors() {
			t.Fatalf("%s: %s", name, text(t, diags, sources.Files()))
		}
		got, diags := sources.Policies(spec.Options{})
		if len(diags) > 0 {
			t.Fatalf("%s: %s", name, text(t, diags, sources.Files()))
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
		for _, declared := range got {
			admitted, err := spec.AdmitPolicy(declared)
			if err != nil || !reflect.DeepEqual(admitted, declared) {
				t.Errorf("%s: the server takes %+v as %+v: %v", name, declared, admitted, err)
			}
		}
	}
}

// TestPolicyWarnings: there is a warning if a condition does not consider new services.
func TestPolicyWarnings(t *testing.T) {
	for condition, want := range map[string]string{
		"service.count >= previous.count":                     "a new service has no previous revision",
		"service.scale.min > 1":                               "a service may have no scale block",
		"previous == null || service.count >= previous.count": "",
		"previous.?count.orValue(0) <= service.count":         "",
		"service.scale == null || service.scale.min > 1":      "",
	} {
		dir := write(t, map[string]string{
			"policies.hcl": "policy \"x\" {\n  level = \"deny\"\n  require = \"" + condition + "\"\n}\n",
		})
		sources, diags := spec.Load([]string{dir})
		if diags.HasErrors() {
			t.Fatal(text(t, diags, sources.Files()))
		}
		policies, diags := sources.Policies(spec.Options{})
		shown := text(t, diags, sources.Files())
		if len(policies) != 1 || (want == "") != (len(diags) == 0) ||
			!strings.Contains(strings.ToLower(strings.Join(strings.Fields(shown), " ")), want) {
			t.Errorf("%s: %s, want %q", condition, shown, want)
		}
	}
}

// TestAdmitPolicy: policies from the API are checked like those in files.
func TestAdmitPolicy(t *testing.T) {
	for _, c := range []struct {
		name string
		spec core.PolicySpec
		want string
	}{
		{"Web", core.PolicySpec{Level: core.PolicyDenies, Require: "true"}, `policy "Web"`},
		{"web", core.PolicySpec{Level: "refuse", Require: "true"}, `"refuse" is not a valid level`},
		{"web", core.PolicySpec{Level: core.PolicyDenies}, "requires nothing"},
		{
			"web",
			core.PolicySpec{Level: core.PolicyDenies, Require: "service.nam == ''"},
			`has no field "nam". Did you mean "name"?`,
		},
		{
			"web",
			core.PolicySpec{Level: core.PolicyDenies, Rule: &core.PolicyRule{Name: "registry"}},
			`"registry" is not a valid rule`,
		},
		{
			"web", core.PolicySpec{
				Level: core.PolicyDenies,
				Rule:  &core.PolicyRule{Name: "freeze", Windows: []core.PolicyWindow{{Name: "x", From: "Fri 16:00", To: "never"}}},
			}, `rule, window "x", to`,
		},
	} {
		_, err := spec.AdmitPolicy(core.DeclaredPolicy{Name: c.name, Spec: c.spec})
		if core.CodeOf(err) != core.CodeInvalid || !strings.Contains(strings.ToLower(err.Error()), strings.ToLower(c.want)) {
			t.Errorf("%s %+v: %v, want %q", c.name, c.spec, err, c.want)
		}
	}
}

// TestPolicyCases reads tests of policies, and runs them.
func TestPolicyCases(t *testing.T) {
	dir := write(t, map[string]string{"policies.hcl": goodPolicies, "tests.hcl": `
test "somebody else's" {
  breaks  = ["own-images"]
  keeps   = ["weekend"]
  message = "images come from"

  service "web" {
    count = 2
    artifact {
      source = "nginx"
    }
    compute "docker" {}
  }
}

test "a change on Saturday, in summer" {
  now    = "2026-07-18T10:00:00+02:00"
  breaks = ["weekend"]

  previous "web" {
    compute "docker" {}
    env = { MODE = "test" }
  }
  service "web" {
    compute "docker" {}
  }
  change {
    verb      = "return"
    principal = "token:ci"
    role      = "deployer"
    reason    = "SHOP-1"
  }
  node "n1" {
    labels  = { rack = "a" }
    drivers = ["docker"]
  }
}

test "what runs" {
  ages  = ["45d", "2h"]
  keeps = ["weekend"]

  service "web" {
    compute "process" {}
  }
}
`})
	sources, diags := spec.Load([]string{dir})
	if diags.HasErrors() {
		t.Fatal(text(t, diags, sources.Files()))
	}
	policies, diags := sources.Policies(spec.Options{})
	if diags.HasErrors() {
		t.Fatal(text(t, diags, sources.Files()))
	}
	cases, diags := sources.PolicyCases(spec.Options{})
	if diags.HasErrors() || len(cases) != 3 {
		t.Fatalf("%d tests\n%s", len(cases), text(t, diags, sources.Files()))
	}
	second := cases[1].Question
	if s := second.Services[0]; len(s.Differences) != 1 || s.Differences[0].Path != "env.MODE" ||
		second.Change.Principal != "token:ci" ||
		second.Nodes[0].Labels["rack"] != "a" || !second.Now.Equal(time.Date(2026, 7, 18, 8, 0, 0, 0, time.UTC)) {
		t.Errorf("the second question is %+v", second)
	}
	if third := cases[2].Question; third.Change != nil || len(third.Services[0].Instances) != 2 {
		t.Errorf("the third question is %+v", third)
	}
	var compiled []core.Policy
	for _, p := range policies {
		compiled = append(compiled, core.Policy{Name: p.Name, Spec: p.Spec})
	}
	set := policy.Compile(compiled)
	for i := range cases {
		if wrong := set.Try(&cases[i]); len(wrong) > 0 {
			t.Errorf("%s: %q", cases[i].Name, wrong)
		}
	}
	cases[0].Breaks, cases[0].Keeps = cases[0].Keeps, cases[0].Breaks
	if wrong := set.Try(&cases[0]); len(wrong) != 2 {
		t.Errorf("a test that expects the opposite says %q", wrong)
	}
}
