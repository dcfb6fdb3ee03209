package spec_test

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// project has files by their paths. It is a repository with folders.
type project map[string]string

func (p project) ReadFile(name string) ([]byte, error) { return commitFiles(p).ReadFile(name) }

func (p project) ListFiles(dir string) (names []string, _ error) {
	for _, name := range slices.Sorted(maps.Keys(p)) {
		if path.Dir(name) == dir {
			names = append(names, path.Base(name))
		}
	}
	if names == nil {
		return nil, fs.ErrNotExist
	}
	return names, nil
}

// evaluate returns the set of the folder prod, and its diagnostics in one line.
func (p project) evaluate(t *testing.T, from string) (set core.Set, problems string) {
	t.Helper()
	var sources *spec.Sources
	var diags hcl.Diagnostics
	if from == "git" {
		sources, diags = spec.LoadRepository(p, "prod")
	} else {
		t.Chdir(write(t, p))
		sources, diags = spec.Load([]string{"prod"})
	}

	if !diags.HasErrors() {
		set, diags = sources.Evaluate(spec.Options{Environ: []string{"INSTAR_VAR_count=9", "INSTAR_VAR_name=leak"}})
	}
	return set, strings.Join(strings.Fields(text(t, diags, sources.Files())), " ")
}

const runsApp = `
  artifact { source = "/srv/app" }
  compute "process" { command = ["app"] }
`

const workerModule = `variable "name" {
  description = "of the service"
  type        = string
}
variable "count" { default = 2 }
variable "env" { default = {} }
variable "ports" { default = [] }
locals { key = "${var.name}-key" }

dynamic "service" {
  for_each = [var.name]
  iterator = each
  labels   = [each.value]
  content {
    count = var.count
    env   = merge(var.env, { KEY = secret[local.key], DB = service["${each.value}-db"].address })
    dynamic "port" {
      for_each = var.ports
      labels   = [port.value]
      content {}
    }
    mount "config" {
      config = var.name
      path   = "motd"
    }
    mount "secret" {
      secret = secret[local.key]
      path   = "key"
    }
` + runsApp + `
  }
}

dynamic "config" {
  for_each = { (var.name) = secret[local.key] }
  labels   = [config.key]
  content {
    data = <<-EOT
      ${file("motd")} ${config.value}
    EOT
  }
}
`

// writtenWorker is what workerModule declares.
func writtenWorker(name, env, rest string) string {
	return fmt.Sprintf(`
config %[1]q { data = "hello ${secret.%[1]s-key}\n" }
service %[1]q {
  env = { KEY = secret.%[1]s-key, DB = service.%[1]s-db.address, %[2]s }
  mount "config" {
    config = %[1]q
    path   = "motd"
  }
  mount "secret" {
    secret = "%[1]s-key"
    path   = "key"
  }
  %[3]s
  %[4]s
}
`, name, env, rest, runsApp)
}

func callWorker(label string, lines ...string) string {
	return fmt.Sprintf("module %q {\nsource = \"../worker\"\n%s\n}\n", label, strings.Join(lines, "\n"))
}

func withWorker(declaration string) project {
	return project{
		"prod/a.hcl": declaration, "prod/motd": "wrong", "worker/main.hcl": workerModule, "worker/motd": "hello",
	}
}

func TestModuleEqualsItsWrittenForm(t *testing.T) {
	var five strings.Builder
	for i := range 5 {
		five.WriteString(writtenWorker(fmt.Sprint("w", i), "", fmt.Sprint("count = ", i)))
	}

	for name, c := range map[string]struct{ calls, written string }{
		"the environment sets no input": {callWorker("a", `name = "a"`), writtenWorker("a", "", "count = 2")},
		"placeholders in inputs": {
			callWorker("a", `name = "a"`, `ports = ["x", "y"]`, `env = { A = secret.s, B = service.b.url, C = port.y }`),
			writtenWorker("a", "A = secret.s, B = service.b.url, C = port.y", "count = 2\nport \"x\" {}\nport \"y\" {}"),
		},
		"five calls": {
			`dynamic "module" {
			  for_each = range(5)
			  labels   = ["w${module.key}"]
			  content {
			    source = "../worker"
			    name   = "w${module.value}"
			    count  = module.value
			  }
			}`, five.String(),
		},
		"an overlay changes one service, with the names of its own file": {
			"locals { key = \"1GiB\" }\n" + callWorker("b", `name = "b"`) + callWorker("a", `name = "a"`, `ports = ["x"]`,
				`service "a" {`, `port = null`, `resources { memory = local.key }`, `}`),
			writtenWorker("a", "", "count = 2\nresources { memory = \"1GiB\" }") + writtenWorker("b", "", "count = 2"),
		},
	} {
		for _, from := range []string{"disk", "git", "windows"} {
			t.Run(name+"/"+from, func(t *testing.T) {
				want, problems := withWorker(c.written).evaluate(t, from)
				if problems != "" {
					t.Fatal(problems)
				}

				files := withWorker(c.calls)
				if from == "windows" {
					files["worker/main.hcl"] = "\uFEFF" + strings.ReplaceAll(workerModule, "\n", "\r\n")
				}
				got, problems := files.evaluate(t, from)
				if problems != "" || !reflect.DeepEqual(got, want) {
					t.Errorf("%s\ngot  %+v\nwant %+v", problems, got, want)
				}
			})
		}
	}
}

func TestModuleDiagnostics(t *testing.T) {
	const (
		named     = `name = "a"`
		inCall    = `in the module "a", called at prod/a.hcl:1.`
		sensitive = "variable \"s\" {\nsensitive = true\ndefault = \"hunter2\"\n}\n"
	)
	configs := func(forEach, labels, content string) string {
		return fmt.Sprintf("dynamic \"config\" {\nfor_each = %s\nlabels = %s\ncontent {\n%s\n}\n}\n",
			forEach, labels, content)
	}
	other := `module "a" { source = "../other" }`

	for name, c := range map[string]struct {
		calls, other string
		want         []string
	}{
		"missing input": {calls: callWorker("a"), want: []string{"a.hcl:1:1", `value for "name" (of the service)`}},
		"unknown input": {calls: callWorker("a", named, "cuont = 1"), want: []string{"a.hcl:4:1", `mean "count"?`}},
		"for_each":      {calls: callWorker("a", named, "for_each = []"), want: []string{`dynamic "module"`}},
		"wrong type":    {calls: callWorker("a", "name = []"), want: []string{"a.hcl:3:8", `the call "a"`}},
		"a check of the set": {
			calls: callWorker("a", named, "count = -1") + callWorker("b", `name = "b"`),
			want:  []string{"worker/main.hcl:15:13 15 | count = var.count", inCall},
		},
		"one service twice": {
			calls: callWorker("a", named) + callWorker("b", named),
			want:  []string{"Declared twice", inCall, `"b", called at prod/a.hcl:5.`},
		},
		"one call twice": {calls: callWorker("a", named) + callWorker("a", named), want: []string{`"a" is already`}},
		"a secret in public": {
			calls: callWorker("a", named, "count = secret.x"), want: []string{"contains secret.x", inCall},
		},
		"a sensitive input": {
			calls: callWorker("a", named, "env = { A = var.s }") + sensitive, want: []string{"Sensitive value in plain", inCall},
		},
		"unknown service": {calls: callWorker("a", named, `service "z" {}`), want: []string{`"z". It declares "a".`}},
		"another block":   {calls: callWorker("a", named, `env {}`), want: []string{"env = { … }"}},
		"no source":       {calls: `module "a" {}`, want: []string{"Missing source"}},
		"a registry":      {calls: `module "a" { source = "acme/web" }`, want: []string{"Not a local folder"}},
		"absolute":        {calls: `module "a" { source = "/srv" }`, want: []string{"Not a local folder"}},
		"no folder":       {calls: `module "a" { source = "./x" }`, want: []string{"a.hcl:1:23", "prod/x does not exist"}},
		"itself":          {calls: `module "a" { source = "./" }`, want: []string{"Module in a module", inCall}},
		"syntax":          {calls: other, other: "config {", want: []string{"other/b.hcl:1:", inCall}},
		"the caller's names": {
			calls: other + "\nlocals { x = 1 }", other: `config "c" { data = local.x }`,
			want: []string{`No local value named "x"`, inCall},
		},
		"outputs":            {calls: `config "c" { data = module.a.url }`, want: []string{"no outputs"}},
		"null":               {calls: configs("null", `["a"]`, ""), want: []string{"[] makes no block"}},
		"sensitive elements": {calls: configs("toset([var.s])", "[config.key]", "") + sensitive, want: []string{"Sensitive"}},
		"a null label":       {calls: configs("[1]", "[null]", ""), want: []string{"list of strings"}},
		"no label":           {calls: configs("[1]", "[]", ""), want: []string{"Missing name", "the element 0"}},
		"one element": {
			calls: configs(`{ a = "", b = [] }`, "[config.key]", "data = config.value"),
			want:  []string{"a.hcl:5:8", `the element "b" of the dynamic block at prod/a.hcl:1.`},
		},
		"a hidden placeholder": {
			calls: configs("[1]\niterator = service", `["a"]`, "data = service.db.url"), want: []string{"iterator = each"},
		},
		"a name from a loop": {calls: `locals { a = [for n in ["x"] : secret[n]] }`, want: []string{"on a for loop"}},
		"a sensitive name":   {calls: sensitive + `locals { a = secret[var.s] }`, want: []string{"from a sensitive"}},
		"too many blocks": {
			calls: configs("range(999)", `["a"]`, configs("range(999)", `["a"]`, "")), want: []string{"at most 10000 blocks"},
		},
		"too much text": {
			calls: configs("range(999)", `["a"]`, strings.Repeat("#", 20000)), want: []string{"can expand to at most"},
		},
	} {
		for _, from := range []string{"disk", "git"} {
			t.Run(name+"/"+from, func(t *testing.T) {
				files := withWorker(c.calls)
				files["other/b.hcl"] = c.other

				_, got := files.evaluate(t, from)
				for _, want := range c.want {
					if !strings.Contains(got, want) {
						t.Errorf("%q is missing in: %s", want, got)
					}
				}
				if strings.Contains(got, "hunter2") || strings.Contains(got, "\uFFFD") {
					t.Errorf("a sensitive value or an alias is shown: %s", got)
				}
			})
		}
	}
}

func TestGuideToModules(t *testing.T) {
	page, err := os.ReadFile("../../docs/services/modules.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)```hcl\n(.*?)```").FindAllStringSubmatch(string(page), -1)

	files := project{"prod/modules/worker/main.hcl": blocks[0][1], "prod/instar.hcl": blocks[1][1]}
	set, problems := files.evaluate(t, "disk")

	var got []string
	for _, s := range set.Services {
		got = append(got, fmt.Sprintln(s.Name, s.Count, s.Spec.Resources.Memory>>30, s.Spec.Env["API_KEY"]))
	}
	want := []string{"mail-worker 2 0 ${secret.mail-key}\n", "video-worker 4 2 ${secret.video-key}\n"}
	if !slices.Equal(got, want) || problems != "" {
		t.Errorf("%q %s", got, problems)
	}
}

func TestModuleStaysInItsRepository(t *testing.T) {
	t.Chdir(write(t, project{"outside/a.hcl": `config "c" { data = "of the leader" }`, "cwd/x": ""}) + "/cwd")

	for _, files := range []project{
		{"prod/a.hcl": `module "a" { source = "../../outside" }`},
		{"prod/a.hcl": `module "a" { source = "../m" }`, "m/a.hcl": `config "c" { data = file("../../outside/a.hcl") }`},
	} {
		if set, got := files.evaluate(t, "git"); !strings.Contains(got, "outside the repository") || set.Configs != nil {
			t.Errorf("%v: %+v %s", files, set, got)
		}
	}
}
