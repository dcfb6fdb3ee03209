package spec_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/sdk"
)

// TestPlaceholders compares what a driver makes of stored text with the text in the declaration.
func TestPlaceholders(t *testing.T) {
	script := filepath.Join(t.TempDir(), "run.sh")
	const text = "#!/bin/sh\necho ${0%.*} ${instance.id} $${x} ${"
	if err := os.WriteFile(script, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ source, stored, instance string }{
		{`"-listen=:${port.http}"`, "-listen=:${port.http}", "-listen=:8080"},
		{`instance.id`, "${instance.id}", "web-1"},
		{`"$${HOME:-x}"`, "$${HOME:-x}", "${HOME:-x}"},
		{`"$$${HOME}"`, "$${HOME}", "${HOME}"}, // the escape sequence of drivers, in a declaration
		{`"$$${port.http}"`, "$${port.http}", "${port.http}"},
		{`"$${instance.id} is ${instance.id}"`, "$${instance.id} is ${instance.id}", "${instance.id} is web-1"},
		{`"$${port.missing}"`, "$${port.missing}", "${port.missing}"},
		{`"%%{test} $${test}"`, "%{test} $${test}", "%{test} ${test}"},
		{`"$HOME $$ { } $"`, "$HOME $$ { } $", "$HOME $$ { } $"},
		{`var.t`, "cost $${x} $${instance.id}", "cost ${x} ${instance.id}"},
		{`"${var.t}:${port.http}"`, "cost $${x} $${instance.id}:${port.http}", "cost ${x} ${instance.id}:8080"},
		{`file(` + quoted(script) + `)`, strings.ReplaceAll(text, "${", "$${"), text},
		{
			`join(",", [port.http, jsonencode({ id = instance.id })])`, `${port.http},{"id":"${instance.id}"}`,
			`8080,{"id":"web-1"}`,
		},
		{`format("%s|", port.http)`, "${port.http}|", "8080|"},
	} {
		set := evaluate(t, `
variable "t" {}
service "web" {
  compute "process" { command = [`+c.source+`] }
  port "http" {}
  env = { T = `+c.source+` }
}`, spec.Options{Variables: map[string]string{"t": "cost ${x} ${instance.id}"}})
		var config struct{ Command []string }
		if err := json.Unmarshal(set.Services[0].Spec.Compute.Config, &config); err != nil {
			t.Fatal(err)
		}
		for where, stored := range map[string]string{"command": config.Command[0], "env": set.Services[0].Spec.Env["T"]} {
			if stored != c.stored {
				t.Errorf("%s = %s: stored %q, want %q", where, c.source, stored, c.stored)
			}
			if got, err := sdk.Expand(stored, map[string]int{"http": 8080}, "web-1"); err != nil || got != c.instance {
				t.Errorf("%s = %s: the instance gets %q, %v; want %q", where, c.source, got, err, c.instance)
			}
		}
		if err := spec.Validate(set, testDrivers); err != nil {
			t.Errorf("%s: a server refuses it: %v", c.source, err)
		}
	}
}

func quoted(text string) string {
	data, _ := json.Marshal(text)
	return string(data)
}

// TestPlaceholdersElsewhere checks attributes that drivers use without escape sequences.
func TestPlaceholdersElsewhere(t *testing.T) {
	set := evaluate(t, `
service "web" {
  compute "process" {
    command = ["x"]
    labels  = { "a${port.http}" = "https://$${1}/$$${2}" }
  }
  port "http" {}
}`, spec.Options{})
	if config := string(set.Services[0].Spec.Compute.Config); !strings.Contains(config,
		`"labels":{"a${port.http}":"https://${1}/$${2}"}`) {
		t.Error(config)
	}
}

func TestChangedPlaceholders(t *testing.T) {
	for source, want := range map[string]string{
		`upper(port.http)`:           "functions cannot change them",
		`substr(port.http, 0, 4)`:    "functions cannot change them",
		`sha256(instance.id)`:        "functions cannot change them",
		`base64encode(port.http)`:    "functions cannot change them",
		`"${"$"}${port.http}"`:       "A $ directly before port.NAME",
		`split("o", port.http)[0]`:   "functions cannot change them",
		`trimsuffix(port.http, "}")`: "functions cannot change them",
	} {
		_, sources, diags := tryEvaluate(t, `
service "web" {
  compute "process" { command = [`+source+`] }
  port "http" {}
}`, spec.Options{})
		if got := text(t, diags, sources.Files()); !strings.Contains(got, want) || !strings.Contains(got, "set.hcl:3") {
			t.Errorf("%s: %s", source, got)
		}
	}
}
