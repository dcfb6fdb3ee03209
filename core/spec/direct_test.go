package spec_test

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

const directText = `service "db" {
  instances = "single"
  compute "process" { command = ["db", instance.node_address, "$${instance.node_address}"] }
  port "sql" {
    called_at = 5432
    direct = true
    prefer = "node"
  }
}`

func TestNodeAddressLeavesLiteralText(t *testing.T) {
	config := evaluate(t, directText, spec.Options{Schemas: testDrivers}).Services[0].Spec.Compute.Config
	got := core.ReplaceNodeAddress(string(config), "192.0.2.1")
	if want := `["db","192.0.2.1","$${instance.node_address}"]`; !strings.Contains(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestDirectPortOfOneInstanceWithoutSurge(t *testing.T) {
	const rolling = "rollout {\nstrategy = \"rolling\"\nmax_surge = 0\nmax_unavailable = 1\n}"
	set := evaluate(t, strings.Replace(directText, `instances = "single"`, rolling, 1), spec.Options{Schemas: testDrivers})
	if !set.Services[0].Spec.HasDirectPort() {
		t.Error("the port is not direct")
	}
}

func TestFaultsOfDirectPorts(t *testing.T) {
	for _, c := range []struct{ old, edit, want string }{
		{`instances = "single"`, "count = 2", "The port cannot be direct"},
		{"called_at = 5432", "", "called_at = 5432"},
		{"compute", "allow_from = []\ncompute", "allow_from"},
		{"direct = true", "", "No direct port"},
		{`"node"`, `"zone"`, "Unknown preference"},
	} {
		dir := write(t, map[string]string{"db.hcl": strings.Replace(directText, c.old, c.edit, 1)})
		sources, diags := spec.Load([]string{dir})
		if !diags.HasErrors() {
			_, diags = sources.Evaluate(spec.Options{Schemas: testDrivers})
		}
		if len(diags) != 1 || !strings.Contains(diags.Error(), c.want) {
			t.Errorf("%q instead of %q: got %v, want %q", c.edit, c.old, diags, c.want)
		}
	}
}
