// Package docs_test validates every HCL block in the documentation.
package docs_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/core/platform/driverhost/description"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/plugins/compute/docker"
	"github.com/instarhq/instar/plugins/compute/process"
	"github.com/instarhq/instar/plugins/compute/terraform"
	"github.com/instarhq/instar/plugins/traffic/haproxy"
	"github.com/instarhq/instar/plugins/traffic/proxy"
	"github.com/instarhq/instar/sdk"
)

// schemas has the schemas of the bundled drivers and of the example drivers in the guides.
type schemas map[string]core.Driver

func (s schemas) Driver(kind core.DriverKind, name string) (core.Driver, bool) {
	d, ok := s[string(kind)+"/"+name]
	return d, ok
}

func bundled(t *testing.T) schemas {
	t.Helper()
	out := schemas{
		"compute/greeter": {
			Name: "greeter", Kind: core.DriverCompute,
			Workload: []core.Attribute{{Name: "args", Type: []byte(`["list","string"]`)}},
		},
		"traffic/acme": {
			Name: "acme", Kind: core.DriverTraffic,
			Target: []core.Attribute{{Name: "url", Type: []byte(`"string"`)}, {Name: "token_file", Type: []byte(`"string"`)}},
		},
		"compute/example": {
			Name: "example", Kind: core.DriverCompute, Target: []core.Attribute{{Name: "region", Type: []byte(`"string"`)}},
		},
	}
	for _, driver := range []sdk.Driver{process.New(), docker.New(), terraform.New(), proxy.New(), haproxy.New()} {
		d, err := driver.Describe(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		published, err := description.Driver(d, 1)
		if err != nil {
			t.Fatal(err)
		}
		out[string(published.Kind)+"/"+published.Name] = published
	}
	out["metrics/instar"], out["metrics/prometheus"] = documented(t, "drivers/metrics-instar.md"), documented(t,
		"drivers/prometheus.md")
	for driver, folder := range map[string]string{
		"compute/libvirt": "libvirt", "compute/ec2": "ec2", "compute/kubernetes": "kubernetes",
		"traffic/kubernetes": "kubernetes",
	} {
		out[driver] = declared(t, filepath.Join("../plugins", folder))
	}
	return out
}

// declared returns the names of the attributes in the sources of a module whose dependencies this one must not have.
func declared(t *testing.T, module string) core.Driver {
	t.Helper()
	var d core.Driver
	attribute, seen := regexp.MustCompile(`Name: +"([a-z0-9_]+)",\s+Type:`), map[string]bool{}
	err := filepath.WalkDir(module, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" {
			return err
		}
		text, err := os.ReadFile(path)
		for _, match := range attribute.FindAllStringSubmatch(string(text), -1) {
			if !seen[match[1]] {
				seen[match[1]] = true
				d.Target = append(d.Target, core.Attribute{Name: match[1], Type: []byte(`"dynamic"`)})
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	d.Workload = d.Target
	return d
}

// documented returns the attributes in the table on the page of a driver. It is used for drivers in other modules,
// whose tests compare the table with the schema.
func documented(t *testing.T, page string) core.Driver {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	var d core.Driver
	_, table, _ := strings.Cut(string(text), "| attribute |")
	table, _, _ = strings.Cut(table, "\n\n")
	for _, row := range regexp.MustCompile("(?m)^\\| (`.*?`) \\|").FindAllStringSubmatch(table, -1) {
		for _, name := range regexp.MustCompile("`([a-z_]+)`").FindAllStringSubmatch(row[1], -1) {
			d.Target = append(d.Target, core.Attribute{Name: name[1], Type: []byte(`"dynamic"`)})
		}
	}
	if len(d.Target) == 0 {
		t.Errorf("%s has no table of attributes", page)
	}
	return d
}

var fenced = regexp.MustCompile("(?s)\n *```hcl\n(.*?\n) *```")

func TestEveryBlockOfHCLIsValid(t *testing.T) {
	drivers, found := bundled(t), 0
	for _, page := range append(listPages(t), "../README.md") {
		if page == "services/modules.md" {
			continue // its blocks belong together, and TestGuideToModules in core/spec evaluates them so
		}
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, at := range fenced.FindAllSubmatchIndex(text, -1) {
			found++
			t.Run(fmt.Sprintf("%s:%d", page, 1+strings.Count(string(text[:at[2]]), "\n")), func(t *testing.T) {
				check(t, string(text[at[2]:at[3]]), drivers)
			})
		}
	}
	for _, packaged := range []string{"../packaging/instard.hcl", "../packaging/hello.hcl"} {
		t.Run(packaged, func(t *testing.T) {
			text, err := os.ReadFile(packaged)
			if err != nil {
				t.Fatal(err)
			}
			check(t, string(text), drivers)
		})
	}
	if found < 15 {
		t.Errorf("only %d blocks were found", found)
	}
}

// check validates a block by its type: a configuration of instard, policies, a declaration, or a part of a service.
func check(t *testing.T, text string, drivers schemas) {
	t.Helper()
	file, diags := hclsyntax.ParseConfig([]byte(text), "block.hcl", hcl.InitialPos)
	if diags.HasErrors() {
		t.Fatal(diags)
	}
	body := file.Body.(*hclsyntax.Body)
	if len(body.Blocks) == 0 {
		t.Fatal("it has no block: the test cannot tell what it is")
	}
	dir := t.TempDir()
	for name, content := range map[string]string{
		"site.conf": "x", "site.conf.tpl": "%{for u in upstreams}${u}%{endfor}",
		"cosign.pub": "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE=\n" +
			"-----END PUBLIC KEY-----\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(dir, "block.hcl")
	first := body.Blocks[0]
	configuration := len(body.Attributes) > 0 ||
		slices.Contains([]string{"telemetry", "volumes", "maintenance", "acme", "api", "sso", "output"}, first.Type) ||
		first.Type == "derive" || first.Type == "outbound" || len(first.Labels) == 2 && first.Type != "source"
	if strings.Contains(text, "# nodes/") { // the client calls the functions in a directory of settings
		text = settingsCall.ReplaceAllString(text, `""`)
	}
	ofPolicies := first.Type == "policy" || first.Type == "test"
	if first.Type == "module" {
		if err := os.CopyFS(filepath.Join(dir, "modules"), os.DirFS("../cmd/instar/internal/deploy/modules")); err != nil {
			t.Fatal(err)
		}
	} else if !configuration && !ofPolicies && first.Type != "source" {
		text = declaration(text, body)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if configuration {
		checkConfiguration(t, path, drivers)
		return
	}
	sources, diags := load(path, text)
	switch {
	case ofPolicies:
		_, diags = sources.Policies(spec.Options{})
		if !diags.HasErrors() {
			_, diags = sources.PolicyCases(spec.Options{})
		}
	case first.Type == "source":
		_, diags = sources.GitSources(spec.Options{})
	case !diags.HasErrors():
		_, diags = sources.Evaluate(spec.Options{
			Schemas: drivers, Environ: []string{"INSTAR_VAR_version=1", "INSTAR_VAR_smtp_password=hunter2"},
		})
	}
	if diags.HasErrors() {
		t.Errorf("%v\n%s", diags, text)
	}
}

// converted stands for the compose file below an overlay.
const converted = `service "shop-db" {
  artifact { source = "db:1" }
  compute "docker" {}
  volume "data" { path = "/data" }
}
service "shop-web" {
  artifact { source = "web:1" }
  compute "docker" {}
  port "http" { number = 80 }
  route "shop-web" { listen = ":80" }
}
`

func load(path, text string) (*spec.Sources, hcl.Diagnostics) {
	if !strings.HasPrefix(strings.TrimSpace(text), "# compose.instar.hcl") {
		return spec.Load([]string{path})
	}
	sources, diags := spec.LoadText("compose.yaml", []byte(converted))
	return sources, diags.Extend(sources.Overlay(path, spec.OverlayOptions{}))
}

func checkConfiguration(t *testing.T, path string, drivers schemas) {
	t.Helper()
	config, err := nodeconfig.Load(path)
	if err != nil {
		t.Fatal(err)
	}
	for i := range config.Targets {
		target := &config.Targets[i]
		d, known := drivers.Driver(target.Kind, target.Driver)
		if !known {
			t.Errorf("there is no driver %s %q", target.Kind, target.Driver)
		}
		if _, err := target.Decode(d.Target, known); err != nil {
			t.Error(err)
		}
	}
}

var (
	variables    = regexp.MustCompile(`\bvar\.([a-z_]+)`)
	settingsCall = regexp.MustCompile(`\b(env|file)\("[^"]*"\)`)
	mounted      = regexp.MustCompile(`\bconfig *= *"([a-z]+)"`)
)

// declaration adds what a block needs to be valid: the service around it, variables and configs.
func declaration(text string, body *hclsyntax.Body) string {
	has := map[string]bool{}
	for _, b := range body.Blocks {
		has[b.Type] = true
		has[b.Type+"."+strings.Join(b.Labels, ".")] = true
	}
	if !has["service"] && !has["variable"] && !has["locals"] && !has["config"] && !has["environment"] && !has["address"] {
		around := "service \"around\" {\n"
		if !has["compute"] {
			around += "compute \"process\" {\n command = [\"./x\"]\n}\n"
		}
		if !has["port"] {
			around += "port \"http\" {}\n"
		}
		// The reader's service has this route. An excerpt that repeats it beside other blocks cannot be pasted there.
		if slices.ContainsFunc(body.Blocks, func(b *hclsyntax.Block) bool { return b.Type != "route" }) {
			around += "route \"shop\" {\n listen = \":8080\"\n}\n"
		}
		text = around + text + "}\n"
	}
	for _, m := range variables.FindAllStringSubmatch(text, -1) {
		if name := "variable." + m[1]; !has[name] {
			has[name] = true
			text += fmt.Sprintf("variable %q {\n default = \"1\"\n}\n", m[1])
		}
	}
	for _, m := range mounted.FindAllStringSubmatch(text, -1) {
		if name := "config." + m[1]; !has[name] {
			has[name] = true
			text += fmt.Sprintf("config %q {\n data = \"x\"\n}\n", m[1])
		}
	}
	return text
}
