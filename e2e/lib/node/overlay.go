package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
)

// Variant is an instard with some changed source files, so that the product needs no code for tests.
type Variant struct {
	Bin     string            // the folder with the normal binaries, whose drivers it uses
	Out     string            // the folder to create
	Version string            // the version in the binary; empty: dev
	Race    bool              // with the race detector; otherwise as in a release
	Files   map[string][]byte // contents by path in the repository; new paths are added
	Drivers []string          // programs in cmd that are built with these files, too
}

// BuildVariant builds a folder of binaries with another instard. The build cache works as usual.
func BuildVariant(ctx context.Context, repository string, v Variant) error {
	programs := append([]string{"instard"}, v.Drivers...)
	if err := linkAll(v.Bin, v.Out, programs...); err != nil {
		return err
	}
	sources, err := os.MkdirTemp("", "instar-overlay-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(sources) }() // the sources are not needed after the build
	replace := map[string]string{}
	for path, content := range v.Files {
		file := filepath.Join(sources, fmt.Sprint(len(replace), "-", filepath.Base(path)))
		if err := os.WriteFile(file, content, 0o600); err != nil {
			return err
		}
		replace[filepath.Join(repository, path)] = file
	}
	data, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	overlay := filepath.Join(sources, "overlay.json")
	if err := os.WriteFile(overlay, data, 0o600); err != nil {
		return err
	}
	ldflags := "-ldflags=-s -w"
	if v.Version != "" {
		ldflags += " -X main.version=" + v.Version
	}
	args := []string{"-overlay", overlay, ldflags, "-o", v.Out + "/"}
	for _, program := range programs {
		args = append(args, "./cmd/"+program)
	}
	return goBuild(ctx, repository, v.Race, args...)
}

// linkAll creates a folder with the binaries of another one, except for some of them.
func linkAll(from, to string, except ...string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(to, 0o755); err != nil { //nolint:gosec // instances run as other users
		return err
	}
	for _, e := range entries {
		if slices.Contains(except, e.Name()) {
			continue
		}
		if err := linkOrCopy(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

// linkOrCopy creates a hard link, or a copy if the paths are on different file systems.
func linkOrCopy(from, to string) error {
	if err := os.Link(from, to); !errors.Is(err, syscall.EXDEV) {
		return err
	}
	data, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, data, 0o755) //nolint:gosec // a binary
}

// Substitute returns a source file of the repository with one replacement. If the expression does not match exactly
// once, it returns an error, because the test must be adapted to the new source.
func Substitute(repository, path, expression, by string) ([]byte, error) {
	data, err := os.ReadFile(filepath.Join(repository, path))
	if err != nil {
		return nil, err
	}
	re, err := regexp.Compile(expression)
	if err != nil {
		return nil, err
	}
	if n := len(re.FindAllIndex(data, -1)); n != 1 {
		return nil, fmt.Errorf("%s: %q matches %d times, not once", path, expression, n)
	}
	return re.ReplaceAll(data, []byte(by)), nil
}
