package node

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// Repository returns the root of the repository, above the working directory.
func Repository() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "cmd", "instard")); err == nil {
			return dir, nil
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", fmt.Errorf("no folder above the working directory holds cmd/instard: run this inside the repository")
		}
		dir = parent
	}
}

// Build builds all binaries in cmd into the folder out, with the race detector if race is set, and otherwise as in a
// release.
func Build(ctx context.Context, repository, out string, race bool) error {
	return goBuild(ctx, repository, race, "-ldflags=-s -w", "-o", out+string(filepath.Separator), "./cmd/...")
}

// BuildOrLink is Build, unless INSTAR_TEST_BIN names a folder with programs that are built already. With those of an
// earlier version, a test shows that it fails without a correction.
func BuildOrLink(ctx context.Context, repository, out string, race bool) error {
	if bin := os.Getenv("INSTAR_TEST_BIN"); bin != "" {
		return Link(out, bin)
	}
	return Build(ctx, repository, out, race)
}

// BuildMetrics builds the metrics drivers, which are in a separate module, into the folder out.
func BuildMetrics(ctx context.Context, repository, out string) error {
	return buildModule(ctx, repository, "plugins/metrics", out)
}

// BuildScanner builds the scanner into the folder out. It is in a separate module, and its first build takes minutes.
func BuildScanner(ctx context.Context, repository, out string) error {
	return buildModule(ctx, repository, "plugins/scanner", out)
}

func buildModule(ctx context.Context, repository, module, out string) error {
	return Build(ctx, filepath.Join(repository, module), out, false)
}

// Link creates a folder with all binaries of other folders.
func Link(to string, from ...string) error {
	for _, dir := range from {
		if err := linkAll(dir, to, ""); err != nil {
			return err
		}
	}
	return nil
}

// LinkWithoutScanner is Link for nodes that must not spend their first minute on a scan of the machine.
func LinkWithoutScanner(to, from string) error { return linkAll(from, to, "instar-scanner") }

// BuildPackage builds a main package into the file out.
func BuildPackage(ctx context.Context, repository, pkg, out string) error {
	return goBuild(ctx, repository, false, "-o", out, pkg)
}

// Lock adds driver binaries to the lock file of a data directory, and creates the directory if necessary.
func Lock(ctx context.Context, bin, dataDir string, drivers ...string) error {
	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return err
	}
	args := append([]string{"lock", "-data-dir", dataDir}, drivers...)
	if out, err := exec.CommandContext(ctx, filepath.Join(bin, "instard"), args...).CombinedOutput(); err != nil {
		return fmt.Errorf("instard lock: %w\n%s", err, out)
	}
	return nil
}

// goBuild builds with the race detector, or as in a release. Any other flags would compile all packages again.
func goBuild(ctx context.Context, dir string, race bool, args ...string) error {
	flags, cgo := []string{"build", "-trimpath"}, "CGO_ENABLED=0"
	if race {
		flags, cgo = append(flags, "-race"), "CGO_ENABLED=1"
	}
	cmd := exec.CommandContext(ctx, "go", slices.Concat(flags, args)...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), cgo)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w\n%s", cmd.Args, err, out)
	}
	return nil
}
