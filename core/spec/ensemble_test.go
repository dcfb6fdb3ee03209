package spec_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/sdk"
)

const ensembleText = `
secret "password" { services = ["pg"] }
service "app" {
  compute "process" { command = ["app"] }
  names      = { "sql.internal" = "pg" }
  depends_on = ["pg"]
}
service "pg" {
  compute "process" { command = ["pg"] }
  allow_from = ["app"]
  port "sql" { called_at = 5432 }
  volume "data" { path = "data" }
  ensemble {
    size = 3
    ready "tcp" {}
  }
}`

func TestEnsembleBecomesItsMembers(t *testing.T) {
	withNames, _ := testDrivers.Driver(core.DriverCompute, "process")
	withNames.Capabilities = []string{string(sdk.CapHosts)}
	set := evaluate(t, ensembleText, spec.Options{Schemas: drivers{withNames}})
	app, last := set.Services[0].Spec, set.Services[len(set.Services)-1]
	for _, c := range []struct {
		got  any
		want string
	}{
		{len(set.Services), "4"},
		{last.Name, "pg-3"},
		{last.Spec.Names, "map[pg-1:pg-1 pg-2:pg-2 pg-3:pg-3]"},
		{evaluate(t, ensembleText, spec.Options{}).Services[1].Spec.Names, "map[]"}, // that driver has no names
		{last.Spec.AllowFrom, "[app pg-1 pg-2 pg-3]"},
		{set.Secrets[0].Services, "[pg-1 pg-2 pg-3]"},
		{app.DependsOn, "[pg-1 pg-2 pg-3]"},
		{app.Names, "map[sql-1.internal:pg-1 sql-2.internal:pg-2 sql-3.internal:pg-3]"},
		{app.AllowFrom == nil, "true"},
	} {
		if fmt.Sprint(c.got) != c.want {
			t.Errorf("got %v, want %s", c.got, c.want)
		}
	}
}

func TestOddEnsembles(t *testing.T) {
	for _, c := range []struct{ old, with, want string }{
		{"size = 3", "size = 3\nbackup_from = \"any\"", "Error: Unknown role"},
		{"size = 3", "size = 3\nbackup_from = \"standby\"", "Error: No primary probe"},
		{`depends_on = ["pg"]`, "task \"t\" {\non = \"primary\"\ncommand = [\"x\"]\n}", "Error: No primary probe"},
		{
			"ensemble {", "task \"t\" {\non = \"primary\"\nschedule = \"@daily\"\n}\nensemble {\nprimary \"tcp\" {}",
			"Error: Missing command",
		},
		{
			"ensemble {",
			"task \"t\" {\non = \"primary\"\nwhen = \"drill\"\ncommand = [\"x\"]\n}\nensemble {\nprimary \"tcp\" {}",
			"Error: Both on and when",
		},
		{"size = 3", "size = 1", "Error: Out of range"},
		{"size = 3", "size = -1", "Error: Out of range"},
		{"size = 3", "size = 1000000000", "Error: Out of range"},
		{"size = 3", "size = 2", "Warning: No majority"},
		{"size = 3", "", "Error: Missing required argument"},
		{`ready "tcp" {}`, "", "Warning: No ready probe"},
		{`"tcp" {}`, `"tcp" { port = "api" }`, "Error: Unknown port"},
		{`"tcp" {}`, `"tcp" { allow_closed = true }`, "Error: Only for health checks"},
		{`service "app"`, `service "pg-2"`, "Error: Name is taken"},
		{`service "pg"`, `service "` + strings.Repeat("p", 62) + `"`, "Error: Invalid name"},
		{"ensemble {", "count = 3\nensemble {", "Each member of an ensemble runs once"},
		{"ensemble {", "route \"pg\" { listen = \":80\" }\nensemble {", "Error: Not for an ensemble"},
		{`{ path = "data" }`, "{\npath = \"data\"\ncopies = 2\n}", "Error: Not for an ensemble"},
		{`{ path = "data" }`, "{\npath = \"data\"\nsource = \"/srv\"\n}", "Error: Not for an ensemble"},
		{`volume "data" { path = "data" }`, "", "Error: Missing volume"},
	} {
		_, sources, diags := tryEvaluate(t, strings.Replace(ensembleText, c.old, c.with, 1), spec.Options{})
		if got := text(t, diags, sources.Files()); strings.Count(got, c.want) != 1 {
			t.Errorf("with %q, want %q once:\n%s", c.with, c.want, got)
		}
	}
}
