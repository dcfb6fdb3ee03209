package spec_test

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// asSaved returns the text in the forms that editors and web pages produce. All have the same meaning.
func asSaved(text string) map[string]string {
	wide := []byte{0xFF, 0xFE}
	for _, unit := range utf16.Encode([]rune(text)) {
		wide = binary.LittleEndian.AppendUint16(wide, unit)
	}
	return map[string]string{
		"as it is":         text,
		"byte-order mark":  "\uFEFF" + text,
		"windows":          strings.ReplaceAll(text, "\n", "\r\n"),
		"windows, twice":   strings.ReplaceAll(text, "\n", "\r\r\n"),
		"old mac":          strings.ReplaceAll(text, "\n", "\r"),
		"UTF-16":           string(wide),
		"joined files":     "\uFEFF# the first\n\uFEFF" + text,
		"wide spaces":      strings.ReplaceAll(text, " = ", "\u00A0= "),
		"no end of line":   strings.TrimRight(text, "\n"),
		"spaces at an end": strings.ReplaceAll(text, " {\n", " {  \n"),
	}
}

func TestSetAsSaved(t *testing.T) {
	const source = `
variable "name" {}

config "run" {
  data = <<-EOT
    #!/bin/sh
    echo "${var.name} 5 %"
  EOT
}

service "web" {
  # the count is scaled by hand
  count = 3
  compute "process" {
    command = ["sh", "run.sh"]
  }
  mount "config" {
    config = "run"
    path   = "run.sh"
  }
}
`
	digest := func(set core.Set) core.Digest {
		d, err := core.DigestJSON(set)
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	variables := asSaved("# who\nname = \"Zoë\"\n")
	want := digest(evaluate(t, source, spec.Options{Variables: map[string]string{"name": "Zoë"}}))
	for name, data := range asSaved(source) {
		file := filepath.Join(t.TempDir(), "some.vars")
		if err := os.WriteFile(file, []byte(variables[name]), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := digest(evaluate(t, data, spec.Options{VarFiles: []string{file}})); got != want {
			t.Errorf("%s: another set", name)
		}
	}
}

func TestOtherFormats(t *testing.T) {
	for name, c := range map[string]struct{ source, want string }{
		"compose":        {"version: \"3\"\nservices:\n  web:\n    image: nginx\n", "is a compose file"},
		"kubernetes":     {"apiVersion: apps/v1\nkind: Deployment\nmetadata:\n  name: web\n", "is a Kubernetes manifest"},
		"yaml":           {"# note\nweb:\n  count: 1\n", "is YAML"},
		"json":           {"{\n  \"service\": {\"web\": {}}\n}\n", "is JSON"},
		"toml":           {"title = \"x\"\n[service.web]\ncount = 1\n", "is TOML"},
		"unit":           {"[Unit]\nDescription=x\n", "INI file"},
		"dockerfile":     {"# syntax=docker/dockerfile:1\nFROM nginx:1\nCOPY a b\n", "is a Dockerfile"},
		"page":           {"<!DOCTYPE html>\n<html></html>\n", "is a web page"},
		"empty":          {"", "is empty. A set needs"},
		"only a comment": {"# service\n\n", "is empty. A set needs"},
		"return":         {"service \"a\" {\n  # note\r  count = 0\n}\n", "set.hcl:2:3"},
		"legacy": {
			"# caf\xe9\n", "line 1: the byte 0xE9 is not UTF-8 text, perhaps of a Windows code page: save the file as UTF-8",
		},
		"binary": {"\x7fELF\x02\x00\xff", "it is not text"},
	} {
		t.Run(name, func(t *testing.T) {
			_, sources, diags := tryEvaluate(t, c.source, spec.Options{})
			got := text(t, diags, sources.Files())
			if len(diags) != 1 || !diags.HasErrors() || !strings.Contains(got, c.want) {
				t.Errorf("%d diagnostics, want one with %q:\n%s", len(diags), c.want, got)
			}
		})
	}
}

func TestFileText(t *testing.T) {
	for name, c := range map[string]struct{ content, want string }{
		"as it is":       {"a\r\nb\n", "a\r\nb\n"},
		"mark":           {"\uFEFF{\"a\": 1}", "{\"a\": 1}"},
		"windows script": {"#!/bin/sh\r\necho\r\n", "#!/bin/sh\necho\n"},
		"UTF-16":         {"\xFF\xFEa\x00\r\x00\n\x00", "a\r\n"},
		"empty":          {"", ""},
	} {
		file := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(file, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		set := evaluate(t, "config \"a\" {\n data = file("+quoted(file)+")\n}\n", spec.Options{})
		if got := string(set.Configs[0].Data); got != c.want || set.Configs[0].Data == nil {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestVariableFiles(t *testing.T) {
	const declarations = "variable \"name\" {\n type = string\n}\nvariable \"on\" {\n type = bool\n default = false\n}\n" +
		"config \"a\" {\n data = \"${var.name} ${var.on}\"\n}\n"
	for _, c := range []struct{ file, content, want string }{
		{"prod.JSON", "\uFEFF{\"name\": \"Zoe\", \"on\": true}", "Zoe true"},
		{"prod.vars", "{\"name\": \"Zoe\"}", "Zoe false"},
		{"prod.vars", "name = \"Zoe\"\non = TRUE\n", "Zoe true"},
		{"prod.json", "{\n  \"name\": \"Zoe\",\n}\n", "prod.json, line 3: a JSON variable file"},
		{"prod.vars", "name=Zoe\n", `In a variable file, text needs quotes: name = "…"`},
		{"prod.vars", "# who\nname = Zoe Smith\n", `In a variable file, text needs quotes: name = "…"`},
		{"prod.vars", "export name=zoe@shop.example\n", `In a variable file, text needs quotes: name = "…"`},
		{"prod.yaml", "name: Zoe\n", `prod.yaml is YAML. A variable file must have lines such as name = "value"`},
	} {
		file := filepath.Join(t.TempDir(), c.file)
		if err := os.WriteFile(file, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		set, sources, diags := tryEvaluate(t, declarations, spec.Options{VarFiles: []string{file}})
		got := text(t, diags, sources.Files())
		if !diags.HasErrors() {
			got = string(set.Configs[0].Data)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s %q: %s, want %q", c.file, c.content, got, c.want)
		}
	}
}

func TestArtifactsForShells(t *testing.T) {
	for _, source := range []string{"~/app", "$HOME/app", "~deploy/app"} {
		_, sources, diags := tryEvaluate(t,
			"service \"a\" {\n compute \"docker\" {}\n artifact {\n source = \""+source+"\"\n }\n}\n", spec.Options{})
		if got := text(t, diags, sources.Files()); !diags.HasErrors() ||
			!strings.Contains(got, `relative to this file, for example "./app"`) {
			t.Errorf("%s: %s", source, got)
		}
	}
}
