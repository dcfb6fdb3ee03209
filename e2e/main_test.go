package e2e

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
)

// built has the paths of the tested binaries, which are built once for all tests.
var built struct {
	repository string
	bin        string // all commands in cmd
	shop       string // a folder with announce and shop, the artifact of the shop
	hello      string // a smaller artifact: announce and hello
	market     string // the services of an environment
}

// patience is the time limit for operations that take seconds on an idle machine.
const patience = 4 * time.Minute

// atATime is the default number of parallel tests. They mostly wait.
const atATime = "4"

func TestMain(m *testing.M) {
	flag.Parse()
	asked := false
	flag.Visit(func(f *flag.Flag) { asked = asked || f.Name == "test.parallel" })
	if !asked {
		if err := flag.Set("test.parallel", atATime); err != nil {
			fmt.Fprintln(os.Stderr, "e2e:", err)
			os.Exit(1)
		}
	}
	code, err := buildAndRun(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		code = 1
	}
	os.Exit(code)
}

func buildAndRun(m *testing.M) (code int, err error) {
	// By default, programs with the race detector sleep for a second before they exit.
	if err := os.Setenv("GORACE", "atexit_sleep_ms=0"); err != nil {
		return 1, err
	}
	dir, err := node.TempDir()
	if err != nil {
		return 1, err
	}
	defer func() {
		if removed := os.RemoveAll(dir); err == nil {
			err = removed
		}
	}()
	if err := build(context.Background(), dir); err != nil {
		return 1, err
	}
	return m.Run(), nil
}

func build(ctx context.Context, dir string) error {
	var err error
	built.repository, err = node.Repository()
	if err != nil {
		return err
	}
	built.bin, built.shop, built.hello = filepath.Join(dir, "bin"), filepath.Join(dir, "shop"), filepath.Join(dir, "hello")
	built.market = filepath.Join(dir, "market")
	if err := node.BuildOrLink(ctx, built.repository, built.bin, soak.Race()); err != nil {
		return err
	}
	for out, example := range map[string]string{
		built.shop: "./examples/shop", built.hello: "./examples/hello", built.market: "./examples/environment",
	} {
		cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-o", out+"/", example, "./e2e/announce")
		cmd.Dir, cmd.Env = built.repository, append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("build %s: %w\n%s", example, err, out)
		}
	}
	return nil
}
