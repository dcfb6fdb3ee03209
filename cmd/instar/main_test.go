package main

import (
	"context"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/core/platform/scanner/scannertest"
	"github.com/instarhq/instar/core/server/servertest"
	"github.com/instarhq/instar/core/state"
)

func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"instar": main, "test-driver": testDriver, "test-backend": testBackend, scanner.Name: testScanner})
}

// testScanner replaces the scanner.
func testScanner() { os.Exit(scannertest.Main(os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }

// fixtureKey is the key for the API of a script in its environment values.
type fixtureKey struct{}

// testKey is the key for the test of a script.
type testKey struct{}

// TestScripts runs the scripts in testdata with the real program, and an API with an in-memory store.
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata",
		RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			program, err := exec.LookPath(scanner.Name)
			if err != nil {
				return err
			}
			f := servertest.New(t, program)
			env.Defer(func() { endBackend(env.WorkDir) })
			env.Values[fixtureKey{}] = f
			env.Values[testKey{}] = t
			env.Setenv("INSTAR_ADDR", f.URL)
			env.Setenv("ADDR", f.URL)
			env.Setenv("TZ", "UTC")
			env.Setenv("GORACE", "atexit_sleep_ms=0") // otherwise, each program with the race detector sleeps for a second before it exits
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"shop": cmdShop, "secure": cmdSecure, "code": cmdCode, "fail": cmdFail, "advance": cmdAdvance, "answer": cmdAnswer, "uses": cmdUses, "serve": cmdServe,
			"scaling": cmdScaling, "asked": cmdAsked, "load": cmdLoad, "signed": cmdSigned, "vulnerable": cmdVulnerable, "tasks": cmdTasks, "volumes": cmdVolumes, "certificates": cmdCertificates, "environment": cmdEnvironment, "saved": cmdSaved,
		},
	})
}

func fixture(ts *testscript.TestScript) *servertest.Fixture {
	return ts.Value(fixtureKey{}).(*servertest.Fixture)
}

// code CODE instar ARGS… runs a command and checks its exit code.
func cmdCode(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: code CODE COMMAND…")
	}
	got := "0"
	if err := ts.Exec(args[1], args[2:]...); err != nil {
		got = strings.TrimPrefix(err.Error(), "exit status ")
	}
	if got != args[0] {
		ts.Fatalf("exit code %s, want %s", got, args[0])
	}
}

// shop creates a service during its second rollout.
func cmdShop(ts *testscript.TestScript, _ bool, _ []string) { fixture(ts).Shop(scriptT{ts}) }

// load [NODE REASON] adds measurements of the shop. The node does not respond.
func cmdLoad(ts *testscript.TestScript, _ bool, args []string) {
	missing := map[string]string{}
	if len(args) == 2 {
		missing[args[0]] = args[1]
	}
	fixture(ts).Measure(missing)
}

// secure also serves the API with TLS, and sets TLS and DIGEST.
func cmdSecure(ts *testscript.TestScript, _ bool, _ []string) {
	s := fixture(ts).Secure(ts.Value(testKey{}).(testing.TB))
	ts.Setenv("TLS", s.URL)
	ts.Setenv("DIGEST", string(s.Digest))
}

// fail CODE makes every operation fail with a hint. fail none ends this.
func cmdFail(ts *testscript.TestScript, _ bool, args []string) {
	if args[0] == "none" {
		fixture(ts).Ops.Fail(nil)
		return
	}
	fixture(ts).Ops.Fail(core.Errorf(core.Code(args[0]), "it is %s", args[0]).WithHint("try something else"))
}

// advance PHASE sets the phase of the rollout shop/2.
func cmdAdvance(ts *testscript.TestScript, _ bool, args []string) {
	var phase core.RolloutPhase
	ts.Check(phase.UnmarshalText([]byte(args[0])))
	fixture(ts).Put(scriptT{ts}, func(tx *state.Tx) {
		r, _ := state.Rollouts.Get(tx, "shop/2")
		r.Phase = phase
		if phase == core.RolloutFailed {
			r.Failure = &core.Failure{Message: "0 of 2 instances became healthy in 60s. Traffic stayed on revision 1.", Logs: []string{"listen tcp :1: bind: address already in use"}}
		}
		state.Rollouts.Put(tx, "shop/2", r)
	})
}

// answer ACTION sets the action for shop in plans. Writes start the rollout shop/2; with answer written, they start
// none.
func cmdAnswer(ts *testscript.TestScript, _ bool, args []string) {
	if args[0] == "written" {
		fixture(ts).Ops.Answer(nil, &core.Applied{Receipt: core.Receipt{Origin: "o", Seq: 5}})
		return
	}
	plan := &core.Plan{Services: []core.ServicePlan{{
		Service: "shop", Action: core.Action(args[0]), From: 1, To: 2, Count: 2, Strategy: core.StrategyBlueGreen,
		Diff: []core.Diff{{Path: "env.BANNER", Old: `"hello"`, New: `"welcome"`}, {Path: "env.NEW", New: `"x"`}},
	}}}
	applied := &core.Applied{Receipt: core.Receipt{Origin: "o", Seq: 5}, Rollouts: []string{"shop/2"}}
	if args[0] == "none" {
		applied = &core.Applied{}
		plan.Services[0].Diff = nil
	} else {
		plan.Services[0].Creates, plan.Services[0].Replaces = 2, []string{"shop-a", "shop-b"}
	}
	fixture(ts).Ops.Answer(plan, applied)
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

// cmdEnvironment stores an environment whose newest rollout is in progress.
func cmdEnvironment(ts *testscript.TestScript, _ bool, _ []string) {
	fixture(ts).Put(scriptT{ts}, func(tx *state.Tx) {
		state.Environments.Put(tx, "market", core.Environment{Format: 1, Name: "market", Services: []string{"shop"}, Rollouts: 1})
		r, _ := state.Rollouts.Get(tx, "shop/2")
		r.Environment = &core.EnvironmentRollout{Name: "market", Number: 1}
		state.Rollouts.Put(tx, "shop/2", r)
	})
}

func TestHelpOrderHasEveryCommand(t *testing.T) {
	var names []string
	for _, c := range commands(ui.New(strings.NewReader(""), io.Discard, io.Discard)) {
		names = append(names, c.Name)
	}
	if !slices.Equal(names, helpOrder) {
		t.Errorf("the commands are\n%v, but helpOrder is\n%v", names, helpOrder)
	}
}
