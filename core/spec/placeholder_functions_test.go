package spec_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/spec"
)

func withVariable(source string) string {
	return `
service "web" {
  compute "process" { command = ["x"] }
  port "http" {}
  env = { T = ` + source + ` }
}`
}

func templateCall(t *testing.T, template, value string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "t.tmpl")
	if err := os.WriteFile(path, []byte(template), 0o600); err != nil {
		t.Fatal(err)
	}
	return `templatefile(` + quoted(path) + `, { v = ` + value + ` })`
}

// An expression whose result depends on the value of a placeholder is an error.
func TestResultsThatDependOnPlaceholders(t *testing.T) {
	for _, source := range []string{
		`split(":", service.db.address)[0]`, `split(service.db.address, "a")[0]`, `split(",", secret.pw)[0]`,
		`split("$", port.http)[0]`,
		`replace(service.db.address, ":", " ")`, `replace(secret.pw, "@", "%40")`, `replace("8080", port.http, "x")`,
		`replace(port.http, "}", "}}")`, `lower(secret.pw)`, `trimspace(secret.pw)`, `chomp("a${secret.pw}\n")`,
		`trim(instance.id, "web-")`, `trimprefix(instance.id, "web-")`, `trimsuffix(service.db.address, ":80")`,
		`substr(instance.id, 0, 100)`, `length(secret.pw)`, `contains(["8080"], port.http)`,
		`lookup({ a = "b" }, instance.id, "c")`,
		`sort([port.http, "5"])[0]`, `length(distinct([port.http, "80"]))`, `length(toset([port.http, "80"]))`,
		`jsonencode({ password = secret.pw })`, `jsondecode("\"${secret.pw}\"")`, `sha256(secret.pw)`,
		`format("%q", secret.pw)`, `format("%v", [secret.pw])`, `format("%-14s|", port.http)`,
		`format("%[2]s %.40[1]s", instance.id, "a")`,
		`formatlist("%20s", [port.http])[0]`, `port.http == "8080" ? "a" : "b"`, `[secret.pw] != ["x"]`,
		`[for p in [port.http] : p if p != "80"][0]`, `"%{if instance.id == "web-1"}first%{endif}"`,
		templateCall(t, `${split(":", v)[0]}`, "service.db.address"),
		templateCall(t, `%{if v == "80"}a%{endif}`, "port.http"),
	} {
		_, sources, diags := tryEvaluate(t, withVariable(source), spec.Options{})
		got := strings.Join(strings.Fields(text(t, diags, sources.Files())), " ")
		if !diags.HasErrors() || !strings.Contains(got, "known only when an instance is created") {
			t.Errorf("%s: %s", source, got)
		}
	}
	for _, source := range []string{
		`port.http + 1`, `port.http > 80`, `["a"][port.http]`, `{ a = "b" }[instance.id]`, `instance.id[0]`,
	} {
		if _, _, diags := tryEvaluate(t, withVariable(source), spec.Options{}); !diags.HasErrors() {
			t.Errorf("%s is accepted", source)
		}
	}
}

func TestResultsThatHoldForEveryValue(t *testing.T) {
	for source, want := range map[string]string{
		`format("%s:%03d %%", secret.pw, 7)`:                                 "${secret.pw}:007 %",
		`join(" ", formatlist("-p=%s", concat([port.http], [instance.id])))`: "-p=${port.http} -p=${instance.id}",
		`replace(replace("@A@ {{B}}", "@A@", port.http), "{{B}}", service.db.url)`: "${port.http} " +
			"http://${service.db.address}",
		`split(" ", "-listen :${port.http}")[1]`:                               ":${port.http}",
		`lookup(merge({ a = secret.pw }, {}), "a", port.http)`:                 "${secret.pw}",
		`length([port.http, secret.pw])`:                                       "2",
		`secret.pw != null && secret.pw != "" ? secret.pw : "none"`:            "${secret.pw}",
		`trimspace(` + templateCall(t, " password=${v};\n", "secret.pw") + `)`: "password=${secret.pw};",
	} {
		set := evaluate(t, withVariable(source), spec.Options{})
		if got := set.Services[0].Spec.Env["T"]; got != want {
			t.Errorf("%s: %q, want %q", source, got, want)
		}
	}
}
