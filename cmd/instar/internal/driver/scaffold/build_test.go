package scaffold_test

import (
	"encoding/xml"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/cmd/instar/internal/driver/scaffold"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/soak"
)

// The generated module of each kind builds, is formatted, passes vet and its conformance test, and has no unnecessary
// requirement. This works outside of this repository and without network access. Then the test runs the commands in
// the README of the module.
func TestGeneratedModules(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	sdk, err := filepath.Abs("../../../../../sdk")
	if err != nil {
		t.Fatal(err)
	}
	// The module cache has the requirements only if the SDK has been used before, which is not the case on a new
	// machine.
	tidy := exec.CommandContext(t.Context(), "go", "mod", "tidy", "-diff")
	tidy.Dir = sdk
	if out, err := tidy.CombinedOutput(); err != nil {
		t.Fatalf("go mod tidy in the sdk: %v\n%s", err, out)
	}
	bin := t.TempDir()
	build := exec.CommandContext(t.Context(), "go", "build",
		"-trimpath", "-ldflags=-s -w", "-o", filepath.Join(bin, "instar"), "github.com/instarhq/instar/cmd/instar")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build instar: %v\n%s", err, out)
	}
	modules := map[string]scaffold.Options{"nginx": {Kind: core.DriverTraffic, Template: "nginx"}}
	for _, kind := range scaffold.Kinds {
		modules[string(kind)] = scaffold.Options{Kind: kind}
	}
	for name, o := range modules {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "driver")
			o.Name, o.Dir, o.SDK = "acme", dir, scaffold.SDK{Replace: sdk}
			_, err := scaffold.Write(o)
			if err != nil {
				t.Fatal(err)
			}
			run(t, dir, "go", "mod", "tidy", "-diff")
			// Without CI in the environment, the script skips missing linters; `make lint` runs them.
			run(t, dir, "env", "-u", "CI", "./ci.sh")
			checkReport(t, filepath.Join(dir, "build", "conformance.xml"))
			checkNothingLeftOut(t, read(t, filepath.Join(dir, "build", "conformance.xml")))
			out := run(t, dir, "env", "PATH="+bin+":"+os.Getenv("PATH"), "bash", "-euc", tryIt(t, dir))
			if !strings.Contains(out, "VERIFIED "+string(o.Kind)+` driver "acme" 0.1.0: `) ||
				!strings.Contains(out, " 0 failed,") {
				t.Errorf("the README's commands print\n%s", out)
			}
		})
	}
}

// checkReport checks that a JUnit report has many checks and no failure.
func checkReport(t *testing.T, path string) {
	t.Helper()
	var suite struct {
		Tests    int        `xml:"tests,attr"`
		Failures int        `xml:"failures,attr"`
		Cases    []struct{} `xml:"testcase"`
	}
	if err := xml.Unmarshal([]byte(read(t, path)), &suite); err != nil || suite.Failures != 0 || suite.Tests < 15 ||
		len(suite.Cases) != suite.Tests {
		t.Errorf("%s: %+v, %v", path, suite, err)
	}
}

// checkNothingLeftOut allows only the flags for a backend that runs by itself, which no generated driver has.
func checkNothingLeftOut(t *testing.T, report string) {
	t.Helper()
	for _, flag := range regexp.MustCompile(`give -[a-z-]+`).FindAllString(report, -1) {
		if !strings.HasPrefix(flag, "give -backend-") && flag != "give -foreign" {
			t.Errorf("the test of the module skips a check: %s", flag)
		}
	}
}

// showing has the checks for which the commands in the README give arguments. The test of the module has run all
// checks.
const showing = "^(process/|describe/complete|create/same-id-once|fetch/idempotent|destroy/exited|" +
	"switch/new-requests-follow|query/)"

// tryIt returns the commands in the section "Try it" of the README, except for the installation.
func tryIt(t *testing.T, dir string) string {
	t.Helper()
	_, rest, _ := strings.Cut(read(t, filepath.Join(dir, "README.md")), "## Try it\n\n```\n")
	script, _, ok := strings.Cut(rest, "```")
	before, install, found := strings.Cut(script, "instar driver install ")
	if !ok || !found || strings.Count(install, "\n") != 1 {
		t.Fatalf("the README's commands are\n%s", script)
	}
	return strings.Replace(before, "driver verify ", "driver verify -run '"+showing+"' ", 1)
}
