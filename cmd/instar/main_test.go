package main

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core/daemon/apitest"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/core/platform/scanner/scannertest"
	"github.com/instarhq/instar/e2e/soak"
)

func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){
		"instar": main, "test-driver": testDriver, "test-backend": testBackend, scanner.Name: testScanner,
	})
}

// testScanner replaces the scanner.
func testScanner() { os.Exit(scannertest.Main(os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }

// fixtureKey is the key for the API of a script in its environment values.
type fixtureKey struct{}

// testKey is the key for the test of a script.
type testKey struct{}

// TestScripts runs the scripts in testdata with the real program, and an API with an in-memory store.
func TestScripts(t *testing.T) {
	slowScripts := []string{"sbom", "driver_install", "driver_verify", "login"}
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata",
		RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			script := env.T().(testing.TB)
			if slices.Contains(slowScripts, path.Base(script.Name())) {
				soak.Slow(script)
			}

			program, err := exec.LookPath(scanner.Name)
			if err != nil {
				return err
			}
			f := apitest.New(t, program)
			env.Defer(func() { endBackend(env.WorkDir) })
			env.Values[fixtureKey{}] = f
			env.Values[testKey{}] = t
			env.Setenv("INSTAR_ADDR", f.URL)
			env.Setenv("ADDR", f.URL)
			env.Setenv("TZ", "UTC")
			// otherwise, each program with the race detector sleeps for a second before it exits
			env.Setenv("GORACE", "atexit_sleep_ms=0")
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"shop": cmdShop, "secure": cmdSecure, "code": cmdCode, "fail": cmdFail, "advance": cmdAdvance,
			"answer": cmdAnswer, "uses": cmdUses, "serve": cmdServe,
			"scaling": cmdScaling, "asked": cmdAsked, "load": cmdLoad, "signed": cmdSigned, "vulnerable": cmdVulnerable,
			"tasks": cmdTasks, "volumes": cmdVolumes, "certificates": cmdCertificates, "environment": cmdEnvironment,
			"saved": cmdSaved,
		},
	})
}

func fixture(ts *testscript.TestScript) *apitest.Fixture {
	return ts.Value(fixtureKey{}).(*apitest.Fixture)
}

// scriptT lets fixtures report errors through a script.
type scriptT struct{ *testscript.TestScript }

func (t scriptT) Helper() {}

func (t scriptT) Fatal(args ...any) { t.Fatalf("%v", args) }

func TestRunWithoutArguments(t *testing.T) {
	out, err := os.CreateTemp(t.TempDir(), "out")
	if err != nil {
		t.Fatal(err)
	}
	if code := run(context.Background(), []string{"instar"}, strings.NewReader(""), out, os.Stderr); code != ui.ExitDone {
		t.Errorf("exit code %d", code)
	}
}

func TestHelpOrderHasEveryCommand(t *testing.T) {
	var names []string
	for _, c := range commands(ui.New(strings.NewReader(""), io.Discard, io.Discard)) {
		names = append(names, c.Name)
	}
	if !slices.Equal(names, helpOrder()) {
		t.Errorf("the commands are\n%v, but helpGroups has\n%v", names, helpOrder())
	}
}

func TestHelpFitsAScreen(t *testing.T) {
	help := runLine(t.Context(), "-h").stdout
	lines := strings.Split(help, "\n")
	isWide := func(line string) bool { return len(line) > 80 }
	if len(lines) > 24 || slices.ContainsFunc(lines, isWide) || !strings.Contains(help, "whoami") {
		t.Errorf("the help must list the commands in 24 lines of 80 columns:\n%s", help)
	}
}
