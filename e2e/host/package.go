package host

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
)

// programs are those of the package that the tests run. The others take long to compile.
var programs = []string{
	"instard", "instar", "instar-compute-process", "instar-compute-docker", "instar-traffic-proxy", "instar-traffic-relay",
	"instar-traffic-keepalived",
}

// BuildPackage builds the Debian package of a source tree into the file deb, as the tree's .goreleaser.yml describes
// it, but only with the programs for processes, containers and the built-in proxy.
func BuildPackage(ctx context.Context, source, version, deb string) error {
	tree, err := os.MkdirTemp("", "package-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(tree) }() // a temporary folder
	description, err := readDescription(source)
	if err != nil {
		return err
	}
	bin := filepath.Join(tree, description.Bindir) + "/"
	build := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags=-s -w -X main.version="+version, "-o", bin)
	for _, name := range programs {
		if _, err := os.Stat(filepath.Join(source, "cmd", name)); err == nil { // an earlier release lacks some
			build.Args = append(build.Args, "./cmd/"+name)
		}
	}
	build.Dir, build.Env = source, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build the programs of %s: %w\n%s", version, err, out)
	}
	if err := description.write(source, tree, version); err != nil {
		return err
	}
	return run(ctx, "dpkg-deb", "--build", "--root-owner-group", "-Znone", tree, deb)
}

// BuildDist runs `make dist` into a new folder, with the programs of BuildPackage and only for this machine.
func BuildDist(ctx context.Context, repository, version, address, key, folder string) error {
	return run(ctx, "make", "-C", repository, "dist", "VERSION="+version, "DIST="+folder, "INSTAR_RELEASES="+address,
		"INSTAR_SIGNING_KEY="+key, "PLATFORMS=linux/"+runtime.GOARCH, "PROGRAMS="+strings.Join(programs, " "))
}

// ReleasedPackage returns the file with the package of an earlier commit. It is built once for each machine.
func ReleasedPackage(ctx context.Context, repository, commit string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	folder := filepath.Join(cache, "instar", "released")
	deb := filepath.Join(folder, strings.Join([]string{commit, runtime.Version(), fmt.Sprint(len(programs))}, "-")+".deb")
	if _, err := os.Stat(deb); err == nil {
		return deb, nil
	}
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return "", err
	}
	source, err := os.MkdirTemp(folder, "building-")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(source) }() // a temporary folder
	archive, fresh := filepath.Join(source, "source.tar"), filepath.Join(source, "instar.deb")
	if err := run(ctx, "git", "-C", repository, "archive", "-o", archive, commit); err != nil {
		return "", fmt.Errorf("a release is built from the history of a whole clone (git fetch --unshallow): %w", err)
	}
	if err := run(ctx, "tar", "-xf", archive, "-C", source); err != nil {
		return "", err
	}
	if err := BuildPackage(ctx, source, "0.0.0+"+commit, fresh); err != nil {
		return "", err
	}
	return deb, os.Rename(fresh, deb)
}
