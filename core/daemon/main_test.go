package daemon_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/instarhq/instar/core/platform/scanner"
)

// bin is the directory in which TestMain stores instard, instar, the drivers of -dev and the hello example.
var bin string

func TestMain(m *testing.M) {
	os.Exit(build(m))
}

func build(m *testing.M) int {
	dir, err := os.MkdirTemp("", "instar-bin-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := os.Chmod(dir, 0o755); err != nil { // instances run as other users
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	bin = dir
	// A program with the race detector sleeps for a second at its exit.
	if err := os.Setenv("GORACE", "atexit_sleep_ms=0"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	// With the flags of a release, like other tests, so that packages are compiled only once. The daemon itself runs in
	// the tests, with the race detector.
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags=-s -w", "-o", dir+string(filepath.Separator),
		"../../cmd/instard", "../../cmd/instar", "../../cmd/instar-compute-process", "../../cmd/instar-traffic-proxy",
		"../../examples/hello", "../platform/scanner/scannertest/instar-scanner")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "build: %v\n%s", err, out)
		return 1
	}
	// In a directory of its own, because instard uses a scanner in its own directory.
	if err := errors.Join(os.Mkdir(scannerDir(), 0o700),
		os.Rename(scanner.Path(dir), scanner.Path(scannerDir()))); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

// scannerDir is the directory of the scanner. This test's own binary could also be the scanner, but with the race
// detector it would need seconds to start.
func scannerDir() string { return filepath.Join(bin, "scanner") }
