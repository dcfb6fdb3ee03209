package spec_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/spec"
)

const declarations = `
variable "name" {
  type    = string
  default = "default"
}
variable "ports" {
  type    = list(number)
  default = []
}
variable "any" {
  default = null
}
variable "shape" {
  type = object({ a = string, b = optional(number, 7) })
  default = { a = "x" }
}
variable "secret" {
  default   = "s3cr3t"
  sensitive = true
}
service "s" {
  compute "docker" {}
  env = {
    NAME  = var.name
    PORTS = join(",", var.ports)
    ANY   = var.any
    SHAPE = "${var.shape.a}${var.shape.b}"
  }
}
`

func TestVariableSources(t *testing.T) {
	dir := write(t, map[string]string{
		"one.vars": "name = \"one\"\nports = [1]\n", "two.vars": "name = \"two\"\n",
		"three.json": `{"name": "three", "ports": [3, 4], "any": {"x": 1}}`,
	})
	in := func(name string) string { return filepath.Join(dir, name) }
	environ := []string{
		"INSTAR_VAR_name=env", "INSTAR_VAR_ports=[9]", "INSTAR_VAR_other=x", "HOME=/", "INSTAR_VAR_any=5", "broken",
	}
	for name, c := range map[string]struct {
		opts                    spec.Options
		name, ports, any, shape string
	}{
		"defaults":    {spec.Options{}, "default", "", "", "x7"},
		"environment": {spec.Options{Environ: environ}, "env", "9", "5", "x7"},
		"file":        {spec.Options{Environ: environ, VarFiles: []string{in("one.vars")}}, "one", "1", "5", "x7"},
		"later file":  {spec.Options{VarFiles: []string{in("one.vars"), in("two.vars")}}, "two", "1", "", "x7"},
		"command line": {
			spec.Options{
				Environ: environ, VarFiles: []string{in("one.vars")},
				Variables: map[string]string{"name": "cli", "ports": "[5, 6]", "shape": `{ a = "y", b = 1 }`},
			}, "cli", "5,6", "5", "y1",
		},
		"empty text": {spec.Options{Variables: map[string]string{"name": ""}}, "", "", "", "x7"},
	} {
		t.Run(name, func(t *testing.T) {
			env := evaluate(t, declarations, c.opts).Services[0].Spec.Env
			if env["NAME"] != c.name || env["PORTS"] != c.ports || env["ANY"] != c.any || env["SHAPE"] != c.shape {
				t.Errorf("got %v", env)
			}
		})
	}
}

func TestVariableProblems(t *testing.T) {
	dir := write(t, map[string]string{
		"syntax.vars": "name = \n", "block.vars": "name {}\n", "calls.vars": "name = upper(\"x\")\n",
		"wrong.vars": "ports = \"x\"\n",
		"more.vars":  "namme = \"x\"\n", "list.json": "[1]", "broken.json": "{", "wrong.json": `{"ports": {}}`,
		"more.json": `{"namme": 1}`,
		"deep.json": strings.Repeat(`{"a":`, 2000) + "1" + strings.Repeat("}", 2000), "latin.vars": "name = \"\xe9\"\n",
		"number.json": `{"any": 1e999999999}`,
		"digits.vars": "name = 1.10\n", "zeros.vars": "any = 007\n", "empty.vars": "\n", "digits.json": `{"name": 1.10}`,
	})
	in := func(name string) spec.Options { return spec.Options{VarFiles: []string{filepath.Join(dir, name)}} }
	for name, c := range map[string]struct {
		opts  spec.Options
		want  string
		error bool
	}{
		"unknown": {
			spec.Options{Variables: map[string]string{"namme": "x"}},
			`-var gives a value to "namme", but no file declares that variable. Did you mean "name"?`, true,
		},
		"not a list": {
			spec.Options{Variables: map[string]string{"ports": "x y"}},
			`The variable "ports" must be a list of numbers; the value from -var cannot be read`, true,
		},
		"wrong element": {
			spec.Options{Variables: map[string]string{"ports": `["x"]`}},
			`must be a list of numbers. The value from -var is invalid: at [0]: a number is required.`, true,
		},
		"environment": {
			spec.Options{Environ: []string{"INSTAR_VAR_ports=["}},
			"the value from the environment (INSTAR_VAR_ports) cannot be read", true,
		},
		"not text":    {spec.Options{Variables: map[string]string{"name": "\xff"}}, "is not UTF-8 text", true},
		"absent file": {in("absent.vars"), "absent.vars does not exist", true},
		"syntax":      {in("syntax.vars"), "syntax.vars:1:8", true},
		"block":       {in("block.vars"), "block.vars:1:1", true},
		"calls":       {in("calls.vars"), "Functions may not be called here", true},
		"wrong type":  {in("wrong.vars"), "wrong.vars:1:9", true},
		"more": {
			in("more.vars"), `more.vars gives a value to "namme", but no file declares that variable. Did you mean "name"?`,
			false,
		},
		"latin":       {in("latin.vars"), "latin.vars, line 1: the byte 0x", true},
		"digits":      {in("digits.vars"), `As text, the variable "name" is "1.1".`, false},
		"zeros":       {in("zeros.vars"), `As text, the variable "any" is "7".`, false},
		"empty":       {in("empty.vars"), "Empty variable file", false},
		"json digits": {in("digits.json"), `As text, the variable "name" is "1.1".`, false},
		"json list":   {in("list.json"), "a JSON variable file must be an object with values", true},
		"json broken": {in("broken.json"), "unexpected EOF", true},
		"json wrong":  {in("wrong.json"), `The variable "ports" must be a list of numbers. The value from`, true},
		"json more":   {in("more.json"), `more.json gives a value to "namme"`, false},
		"json deep":   {in("deep.json"), "nested deeper than 1000", true},
		"json number": {in("number.json"), "a number this large or this small", true},
		"too deep": {
			spec.Options{Variables: map[string]string{"ports": strings.Repeat("[", 5000)}}, "Nested too deeply", true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, sources, diags := tryEvaluate(t, declarations, c.opts)
			if got := text(t, diags, sources.Files()); diags.HasErrors() != c.error || !strings.Contains(got, c.want) {
				t.Errorf("got\n%s\nwant %q", got, c.want)
			}
		})
	}
}

// TestSensitiveValuesAreNeverPrinted uses a sensitive variable in many invalid places.
func TestSlipsInAVariable(t *testing.T) {
	for value, want := range map[string]string{
		"1.10":                  `As text, the variable "v" is "1.1".`,
		"<<-EOT \nx\nEOT":       "Text after the start of a heredoc",
		"<<EOT # note\nx\nEOT":  "Text after the start of a heredoc",
		"1.1":                   "",
		"0.3":                   "",
		"0.10\n  type = number": "",
		"<<EOT\n<<EOT \nx\nEOT": "",
	} {
		_, sources, diags := tryEvaluate(t, "variable \"v\" {\n  default = "+value+"\n}\n"+declarations, spec.Options{})
		if got := text(t, diags, sources.Files()); len(diags) != min(1, len(want)) || !strings.Contains(got, want) {
			t.Errorf("%q: got\n%s\nwant %q", value, got, want)
		}
	}
}

func TestSensitiveValuesAreNeverPrinted(t *testing.T) {
	_, sources, diags := tryEvaluate(t, declarations+`
service "t" {
  count = var.secret
  compute "process" {
    command = { a = var.secret }
    nice    = upper(var.secret)
    limits  = [{ name = var.secret, soft = var.secret }]
    labels  = "${var.secret}!"
  }
  env = { A = var.secret + 1, B = var.secret[0], C = [for x in var.secret : x], D = var.secret.x }
}
`, spec.Options{})
	got := text(t, diags, sources.Files())
	if !diags.HasErrors() {
		t.Error("there is no error")
	}
	if strings.Contains(got, "s3cr3t") || strings.Contains(got, "S3CR3T") {
		t.Errorf("the secret is in:\n%s", got)
	}
}

func TestSensitiveWarning(t *testing.T) {
	set, sources, diags := tryEvaluate(t, declarations+`
service "t" {
  compute "docker" {}
  env = { A = base64encode(var.secret) }
}`, spec.Options{})
	if diags.HasErrors() || set.Services[1].Spec.Env["A"] != "czNjcjN0" {
		t.Fatalf("%v\n%s", set, text(t, diags, sources.Files()))
	}
	if got := spec.Diagnostics(diags); len(got) != 1 || got[0].Severity != spec.SeverityWarning || got[0].Line == 0 {
		t.Errorf("got %+v", got)
	}
}

func TestProblemsOfVariableFilesShowNoValue(t *testing.T) {
	for _, line := range []string{
		`PW="hunter2"`, `PW=hunter2`, `PW='hunter2'`, `export PW="hunter2"`, `URL=pg://u:hunter2@db`, `port="hunter2"`,
		`port=hunter2`, `port=x-hunter2`, `port=hunter2(1)`, "PW=\"hunter2\"\nPW=\"hunter2\"", `{"port": "hunter2"}`,
	} {
		file := filepath.Join(write(t, map[string]string{".env": line + "\n"}), ".env")
		_, sources, diags := tryEvaluate(t, `variable "port" { type = number }`, spec.Options{VarFiles: []string{file}})

		var out strings.Builder
		err := spec.Format(&out, diags, sources.Files(), false, 0)
		if err != nil || strings.Contains(out.String(), "hunter2") || !strings.Contains(out.String(), file) {
			t.Errorf("%s: %v\n%s", line, err, &out)
		}
	}
}
