package console

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/node"
)

// patience is the time limit for what takes seconds on an idle machine.
const patience = 3 * time.Minute

var programs = []string{
	"./cmd/instard", "./cmd/instar", "./cmd/instar-compute-process", "./cmd/instar-traffic-proxy", "./cmd/instar-traffic-relay", "./examples/shop",
}

// built is prepared once for all tests.
var built struct {
	bin string // the folder with the programs
	axe string // the script of axe-core
}

func TestMain(m *testing.M) {
	if err := buildAndRun(m); err != nil {
		fmt.Fprintln(os.Stderr, "console:", err)
		os.Exit(1)
	}
}

func buildAndRun(m *testing.M) (err error) {
	if built.bin, err = node.TempDir(); err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(built.bin) }()
	build := exec.Command("go", append([]string{"build", "-trimpath", "-ldflags=-s -w", "-o", built.bin + "/"}, programs...)...)
	build.Dir, build.Env = "../..", append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build the programs: %w\n%s", err, out)
	}

	install := exec.Command("axe/install")
	install.Stderr = os.Stderr
	path, err := install.Output()
	if err != nil {
		return fmt.Errorf("install axe-core: %w", err)
	}
	script, err := os.ReadFile(string(bytes.TrimSpace(path)))
	if err != nil {
		return err
	}
	built.axe = string(script)
	m.Run() // package testing exits with its result
	return nil
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually reports whether a condition becomes true within patience.
func eventually(condition func() bool) bool {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(patience); !condition(); <-tick.C {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}
