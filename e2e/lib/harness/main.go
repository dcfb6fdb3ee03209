// Package harness has what the tests of several subjects in e2e share. Cluster is one daemon. Members are three voters,
// Trio adds a service to them, and Machines are three voters with the configuration of the manual.
package harness

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// Built has the paths of the tested binaries, which are built once for all tests.
var Built struct {
	Repository string
	Bin        string // all commands in cmd
	Shop       string // a folder with announce and shop, the artifact of the shop
	Hello      string // a smaller artifact: announce and hello
	Market     string // the services of an environment
}

// Patience is the time limit for operations that take seconds on an idle machine.
const Patience = 4 * time.Minute

// atATime is the default number of parallel tests. They mostly wait.
const atATime = "4"

// Main is the TestMain of a subject. It runs the tests in the folder e2e, so relative paths begin there.
func Main(m *testing.M) {
	if err := buildAndRun(m); err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		os.Exit(1)
	}
}

func buildAndRun(m *testing.M) (err error) {
	if err := configure(); err != nil {
		return err
	}

	turn, err := awaitTurn()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, turn.Close()) }()

	dir, err := node.TempDir()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := provide(dir); err != nil {
		return err
	}

	if need.IsScheduled() {
		if err := unix.Flock(int(turn.Fd()), unix.LOCK_UN); err != nil {
			return err
		}
	}

	m.Run() // the program exits with its result
	return nil
}

// configure sets the flags, the working directory and the environment of the tests.
func configure() (err error) {
	if err := flag.Set("test.parallel", atATime); err != nil {
		return err
	}
	flag.Parse()

	Built.Repository, err = node.Repository()
	if err != nil {
		return err
	}
	dir := filepath.Join(Built.Repository, "e2e")

	// By default, programs with the race detector sleep for a second before they exit.
	return errors.Join(os.Chdir(dir), os.Setenv("PWD", dir), os.Setenv("GORACE", "atexit_sleep_ms=0"))
}

// awaitTurn waits until no other subject runs with this folder for temporary files. So the limit on parallel tests
// holds for all subjects together, and a test that is not parallel runs alone. Closing the file ends the turn.
func awaitTurn() (*os.File, error) {
	path := filepath.Join(os.TempDir(), fmt.Sprint("instar-test-turn-", os.Geteuid()))
	if need.IsScheduled() {
		// The turn only guards the build. That with the race detector takes minutes, and concerns no other test.
		path += fmt.Sprint("-race-", soak.Race())
	}

	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		return nil, err
	}

	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", path, err), file.Close())
	}
	return file, nil
}

// provide puts the programs into dir. If INSTAR_TEST_SHARED names a folder, the first subject builds there for all.
func provide(dir string) error {
	shared := filepath.Join(cmp.Or(os.Getenv("INSTAR_TEST_SHARED"), dir), fmt.Sprint("built-race-", soak.Race()))
	if _, err := os.Stat(shared); err != nil {
		fresh := filepath.Join(dir, "fresh")
		if err := build(context.Background(), fresh); err != nil {
			return err
		}
		if err := os.Rename(fresh, shared); err != nil {
			return err
		}
	}

	Built.Bin, Built.Shop = filepath.Join(dir, "bin"), filepath.Join(dir, "shop")
	Built.Hello, Built.Market = filepath.Join(dir, "hello"), filepath.Join(dir, "market")
	if err := provideZones(filepath.Join(dir, "zones")); err != nil {
		return err
	}
	if err := node.Link(Built.Bin, filepath.Join(shared, "bin")); err != nil {
		return err
	}
	return os.CopyFS(dir, os.DirFS(filepath.Join(shared, "examples")))
}

func build(ctx context.Context, dir string) error {
	if err := node.BuildOrLink(ctx, Built.Repository, filepath.Join(dir, "bin"), soak.Race()); err != nil {
		return err
	}

	for name, example := range map[string]string{"shop": "shop", "hello": "hello", "market": "environment"} {
		cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-o", filepath.Join(dir, "examples", name)+"/",
			"./examples/"+example, "./e2e/apps/announce")
		cmd.Dir, cmd.Env = Built.Repository, append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("build %s: %w\n%s", example, err, out)
		}
	}
	return nil
}
