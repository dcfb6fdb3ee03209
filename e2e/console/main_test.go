package console

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// patience is the time limit for what takes seconds on an idle machine.
const patience = 3 * time.Minute

var programs = []string{
	"./cmd/instard", "./cmd/instar", "./cmd/instar-compute-process", "./cmd/instar-traffic-proxy",
	"./cmd/instar-traffic-relay", "./examples/shop",
}

// These variables pass the fields of built to the process in the network namespace.
const (
	envBin = "CONSOLE_TEST_BIN"
	envAxe = "CONSOLE_TEST_AXE"
)

// built is prepared once for all tests.
var built = struct {
	bin string // the folder with the programs
	axe string // the path of axe-core's script
}{os.Getenv(envBin), os.Getenv(envAxe)}

func TestMain(m *testing.M) {
	flag.Parse()
	if built.bin != "" || testing.Short() { // all tests are for make soak
		os.Exit(m.Run())
	}
	if err := prepareAndRun(); err != nil {
		fmt.Fprintln(os.Stderr, "console:", err)
		os.Exit(1)
	}
}

// prepareAndRun runs the tests in a second process. For root, it has its own network namespace: Chromium aborts its
// requests whenever an interface changes (ERR_NETWORK_CHANGED), and as root the tests of other packages create
// interfaces.
func prepareAndRun() (err error) {
	built.bin, err = node.TempDir()
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(built.bin) }()
	if err := prepare(); err != nil {
		return err
	}
	command := os.Args
	if os.Geteuid() == 0 {
		command = append([]string{"unshare", "--net", "sh", "-c", `ip link set lo up && exec "$@"`, "sh"}, command...)
	}
	tests := exec.Command(command[0], command[1:]...)
	tests.Env = append(os.Environ(), envBin+"="+built.bin, envAxe+"="+built.axe)
	tests.Stdout, tests.Stderr = os.Stdout, os.Stderr
	return tests.Run()
}

// prepare does everything that may need a package registry.
func prepare() (err error) {
	if _, err := output("../..", "go",
		append([]string{"build", "-trimpath", "-ldflags=-s -w", "-o", built.bin + "/"}, programs...)...); err != nil {
		return err
	}
	for _, module := range []string{"scanner", "metrics"} { // this downloads what binWith needs
		if _, err := output("../../plugins/"+module, "go", "list", "-deps", "./cmd/..."); err != nil {
			return err
		}
	}
	for _, tool := range []string{"mkdocs", "site"} {
		if _, err := output("../..", ".ci/tool", tool); err != nil {
			return err
		}
	}
	built.axe, err = output("axe", "./install")
	return err
}

func output(dir, program string, args ...string) (string, error) {
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), "CGO_ENABLED=0"), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w", cmd, err)
	}
	return string(bytes.TrimSpace(out)), nil
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually reports whether a condition becomes true within patience.
func eventually(condition func() bool) bool {
	return waittest.Poll(context.Background(), patience, "", waittest.Check(condition)) == nil
}
