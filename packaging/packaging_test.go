package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
	"golang.org/x/mod/modfile"

	"github.com/instarhq/instar/plugins/compute/process/cgroup"
)

// release is what the tests look at in .goreleaser.yml.
type release struct {
	Builds []struct {
		ID, Main, Binary string
		Goarch           []string
	}
	Archives []struct {
		Files []yaml.Node
	}
	NFPMs []struct {
		IDs      []string
		Formats  []string
		Contents []struct{ Src, Dst, Type string }
		Scripts  map[string]string
	} `yaml:"nfpms"`
}

func load(t *testing.T) release {
	t.Helper()
	data, err := os.ReadFile("../.goreleaser.yml")
	if err != nil {
		t.Fatal(err)
	}
	var r release
	if err := yaml.Unmarshal(data, &r); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestEveryBinaryIsReleased(t *testing.T) {
	commands, err := filepath.Glob("../cmd/*/main.go")
	if err != nil || len(commands) < 4 {
		t.Fatalf("commands %v, error %v", commands, err)
	}
	others, err := filepath.Glob("../plugins/*/cmd/*/main.go")
	if err != nil || len(others) == 0 {
		t.Fatalf("programs of other modules %v, error %v", others, err)
	}
	commands = append(commands, others...)
	var released []string
	for _, build := range load(t).Builds {
		released = append(released, build.Main)
		if build.Main != "./cmd/"+build.Binary || !slices.Equal(build.Goarch, []string{"amd64", "arm64"}) {
			t.Errorf("%s is built as %s for %v", build.Main, build.Binary, build.Goarch)
		}
	}
	for _, command := range commands {
		if name := "./cmd/" + filepath.Base(filepath.Dir(command)); !slices.Contains(released, name) {
			t.Errorf("%s is not released", name)
		}
	}
	if len(released) != len(commands) {
		t.Errorf("%d builds for %d commands", len(released), len(commands))
	}
}

// Each binary is in exactly one package.
func TestEveryBinaryIsPackaged(t *testing.T) {
	r := load(t)
	in := map[string]int{}
	for _, p := range r.NFPMs {
		for _, id := range p.IDs {
			in[id]++
		}
	}
	for _, build := range r.Builds {
		if in[build.ID] != 1 {
			t.Errorf("%s is in %d packages", build.ID, in[build.ID])
		}
	}
}

func TestEveryPackagedFileExists(t *testing.T) {
	r := load(t)
	if len(r.NFPMs) != 2 || !slices.Equal(r.NFPMs[0].Formats, []string{"deb", "rpm"}) {
		t.Fatalf("packages: %+v", r.NFPMs)
	}
	var sources []string
	configuration := ""
	for _, content := range r.NFPMs[0].Contents {
		sources = append(sources, content.Src)
		if content.Dst == "/etc/instar/instard.hcl" {
			configuration = content.Type
		}
	}
	for _, script := range r.NFPMs[0].Scripts {
		sources = append(sources, script)
	}
	if len(sources) < 6 {
		t.Errorf("packaged files: %v", sources)
	}
	for _, source := range sources {
		files, err := filepath.Glob(filepath.Join("..", source))
		if err != nil || len(files) == 0 ||
			slices.ContainsFunc(files, func(file string) bool { return filepath.Ext(file) == ".go" }) {
			t.Errorf("%s is %v, %v", source, files, err)
		}
	}
	if configuration != "config|noreplace" {
		t.Errorf("the configuration is packaged as %q: an upgrade would replace what the operator wrote", configuration)
	}
}

func TestScriptsAreValidShell(t *testing.T) {
	for _, script := range []string{"postinstall.sh", "preremove.sh", "postremove.sh"} {
		if out, err := exec.Command("sh", "-n", script).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", script, err, out)
		}
	}
}

// settingsOf reads a unit. It joins the values of a setting that is repeated.
func settingsOf(t *testing.T, file string) map[string]string {
	t.Helper()
	unit, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	settings := map[string]string{}
	for line := range strings.Lines(string(unit)) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(line, "#") {
			settings[key] = strings.TrimSpace(settings[key] + " " + value)
		}
	}
	return settings
}

// A stop of the shutdown unit stops all instances. Only the end of the machine may cause it (I9).
func TestOnlyMachineStopsShutdownUnit(t *testing.T) {
	settings := settingsOf(t, "instar-shutdown.service")
	for _, key := range []string{
		"Requires", "Requisite", "BindsTo", "PartOf", "RequiresMountsFor", "StopWhenUnneeded", "DefaultDependencies",
	} {
		if value, ok := settings[key]; ok {
			t.Errorf("%s=%s changes when the unit stops", key, value)
		}
	}
	for _, key := range []string{"RefuseManualStop", "IgnoreOnIsolate", "RemainAfterExit"} {
		if settings[key] != "yes" {
			t.Errorf("%s=%s, want yes", key, settings[key])
		}
	}
	for _, unit := range []string{
		"instard.service", cgroup.Scope, "docker.service", "libvirtd.service", "network.target", "local-fs.target",
		"tailscaled.service",
	} {
		if !slices.Contains(strings.Fields(settings["After"]), unit) {
			t.Errorf("%s may stop before the instances", unit)
		}
	}
}

// A restart of the daemon must leave drivers and instances alone, and they must find the same files as
// before: nothing in the unit may end them or give the next daemon another view of the file system.
func TestUnitLeavesDriversAndInstancesRunning(t *testing.T) {
	settings := settingsOf(t, "instard.service")
	for key, want := range map[string]string{
		"KillMode": "process", "Delegate": "yes", "RuntimeDirectoryPreserve": "yes",
		"ExecStart": "/usr/bin/instard -config /etc/instar/instard.hcl",
	} {
		if settings[key] != want {
			t.Errorf("%s=%s, want %s", key, settings[key], want)
		}
	}
	for _, key := range []string{
		"PrivateTmp", "PrivateDevices", "PrivateUsers", "PrivateMounts", "ProtectSystem", "ProtectHome", "ReadWritePaths",
		"ProtectControlGroups", "ProtectProc", "RootDirectory", "TemporaryFileSystem", "DynamicUser", "MemoryMax", "ExecStop",
	} {
		if value, ok := settings[key]; ok {
			t.Errorf("%s=%s would reach drivers and instances, or part them from the next daemon", key, value)
		}
	}
}

// TestWorkspacesHaveTheirSdk: go.mod requires the sdk at a commit, and on a machine that has never built instar Go
// would look for that commit in a proxy if no module of the workspace replaced it.
func TestWorkspacesHaveTheirSdk(t *testing.T) {
	for _, dir := range []string{
		"..", "../plugins/metrics", "../plugins/scanner", "../plugins/libvirt", "../plugins/kubernetes", "../plugins/ec2",
	} {
		data, err := os.ReadFile(filepath.Join(dir, "go.work"))
		if err != nil {
			t.Fatal(err)
		}
		workspace, err := modfile.ParseWork("go.work", data, nil)
		if err != nil {
			t.Fatal(err)
		}
		replaced := false
		for _, use := range workspace.Use {
			mod, err := os.ReadFile(filepath.Join(dir, use.Path, "go.mod"))
			if err != nil {
				t.Fatal(err)
			}
			replaced = replaced || strings.Contains(string(mod), "replace github.com/instarhq/instar/sdk =>")
		}
		if !replaced {
			t.Errorf("%s/go.work: no module of it replaces the sdk by that of the checkout", dir)
		}
	}
}
