package imports

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// list returns all packages of a module in this repository with their dependencies.
func list(t *testing.T, module string) []Package {
	t.Helper()
	cmd := exec.Command("go", "list", "-deps", "-json=ImportPath,Standard,Imports,Deps", "./...")
	cmd.Dir = module
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var all []Package
	for decoder := json.NewDecoder(out); ; {
		var p Package
		err := decoder.Decode(&p)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	return all
}

func TestImportRules(t *testing.T) {
	for _, module := range []string{"../..", "../../sdk"} {
		all := list(t, module)
		if len(all) < 50 {
			t.Fatalf("%s: go list found %d packages only", module, len(all))
		}
		for _, violation := range Check(all, Rules()) {
			t.Error(violation)
		}
	}
}

// Each pattern of a rule must match a package. Otherwise the rule would have no effect after a package has moved.
func TestRulesHoldSomething(t *testing.T) {
	all := append(list(t, "../.."), list(t, "../../sdk")...)
	for _, rule := range Rules() {
		for _, pattern := range rule.Patterns() {
			pattern = strings.TrimPrefix(pattern, "!")
			if !slices.ContainsFunc(all, func(p Package) bool { return p.matches(pattern) }) {
				t.Errorf("no package matches %s (%s)", pattern, rule.Reason)
			}
		}
	}
}

// Deterministic packages may use the types of package time, never the clock.
func TestNoClock(t *testing.T) {
	for _, pattern := range append([]string{"core", "raftstore/fsm"}, pure...) {
		folders := []string{filepath.Join("../..", pattern)}
		if strings.HasSuffix(pattern, "/...") {
			folders, _ = filepath.Glob(strings.TrimSuffix(folders[0], "...") + "*")
		}
		if len(folders) == 0 {
			t.Errorf("no folder matches %s", pattern)
		}
		for _, folder := range folders {
			uses, err := ClockUses(folder)
			if err != nil {
				t.Error(err)
			}
			for _, use := range uses {
				t.Errorf("%s: the package is deterministic and may not read the clock: the time comes in with the call", use)
			}
		}
	}
}

// The checks must find violations, and only those.
func TestCheckFindsViolations(t *testing.T) {
	for _, c := range []struct {
		from, to string
		allowed  bool
	}{
		{"core", "fmt", true},
		{"core", "example.org/x", false},
		{"core", root + "/sdk", false},
		{"corejunk", "example.org/x", true},
		{"core/state", root + "/raftstore", false},
		{"core/daemon", root + "/raftstore", true},
		{"core/decide/rollout", "os", false},
		{"core/decide/rollout", "example.org/x", false},
		{"core/decide/patch", root + "/core/spec", false},
		{"core/spec", root + "/core/platform/git", false},
		{"core/platform/git", root + "/core/state", false},
		{"core/state", root + "/core/server/route", false},
		{"core/cluster", root + "/core/node/agent", false},
		{"core/node/agent", root + "/core/deploy/planning", false},
		{"core/deploy", root + "/core/node/agent", false},
		{"core/deploy", root + "/core/platform/driverhost", false},
		{"core/deploy", root + "/core/feature/backup", false},
		{"core/feature/backup", root + "/core/feature/backup/restore", true},
		{"core/feature/backup/restore", root + "/core/feature/volumes", false},
		{"core/feature/backup", root + "/core/server/route", true},
		{"core/feature/backup", root + "/core/server", false},
		{"core/observe/telemetry", root + "/core/feature/backup", true},
		{"core/server", root + "/core/daemon/features", false},
		{"plugins/compute/x", root + "/core/state", false},
		{"raftstore/fsm", "net/http", false},
		{"cmd/instar", root + "/core/api/client", true},
		{"cmd/instar", root + "/core/node/agent", false},
		{"core/state", "testing", false},
		{"core/state/util", "fmt", false},
		{"core/newcomer", "fmt", false},
	} {
		found := Check([]Package{
			{ImportPath: root + "/" + c.from, Imports: []string{c.to}, Deps: []string{c.to}},
			{ImportPath: "example.org/x/util", Deps: []string{root + "/core"}},
			{ImportPath: "fmt", Standard: true},
			{ImportPath: "os", Standard: true},
			{ImportPath: "testing", Standard: true},
			{ImportPath: "net/http", Standard: true},
		}, Rules())
		if (len(found) == 0) != c.allowed {
			t.Errorf("%s imports %s: found %v, want allowed: %t", c.from, c.to, found, c.allowed)
		}
	}
}

func TestClockUsesFindsThem(t *testing.T) {
	folder := t.TempDir()
	source := "package x\nimport clock \"time\"\nvar a = clock.Now\nvar b = clock.Second\nfunc c() { <-clock.After(b) }\n"
	if err := os.WriteFile(filepath.Join(folder, "x.go"), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	uses, err := ClockUses(folder)
	if err != nil || len(uses) != 2 || !strings.HasSuffix(uses[0], "x.go:3:9") {
		t.Errorf("uses %v, error %v, want Now in line 3 and After in line 5", uses, err)
	}
	if _, err := ClockUses(t.TempDir()); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a folder without Go files: error %v", err)
	}
}
