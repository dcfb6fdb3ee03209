package terraform

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// A module may use modules outside its directory, such as "../shared". The pinned module has copies of them, and
// override files that point to the copies.
const (
	outsideDir      = "instar_modules"
	outsideOverride = "instar_modules_override.tf.json"
)

// copier copies a module with the modules that it uses by a path.
type copier struct {
	top     string                  // the copy of the root module
	allowed func(path string) error // whether a path without links may be read
	copies  map[string]string       // of the directories outside, by their path
	done    map[string]bool         // copies whose calls have been followed
}

func newCopier(top string, allowed func(path string) error) *copier {
	return &copier{top: top, allowed: allowed, copies: map[string]string{}, done: map[string]bool{}}
}

// copyModule copies a module from this node into an empty directory.
func copyModule(ctx context.Context, from, to string, allowed func(path string) error) error {
	if err := copyLocal(ctx, from, to, allowed); err != nil {
		return err
	}
	return newCopier(to, allowed).followCalls(ctx, from, to, ".")
}

// followCalls copies what the module in a subdirectory of a copied tree uses outside that tree.
func (c *copier) followCalls(ctx context.Context, from, to, sub string) error {
	dir := filepath.Join(to, sub)
	if c.done[dir] {
		return nil
	}
	c.done[dir] = true
	calls, overrides := readModule(dir).ModuleCalls, map[string]map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(calls)) {
		source := calls[name].Source
		if !strings.HasPrefix(source, "./") && !strings.HasPrefix(source, "../") {
			continue
		}
		if called := filepath.Join(sub, source); filepath.IsLocal(called) {
			if err := c.followCalls(ctx, from, to, called); err != nil {
				return err
			}
			continue
		}
		copied, err := c.copyOutside(ctx, filepath.Join(from, sub, source))
		if errors.Is(err, fs.ErrNotExist) {
			return sdk.InvalidConfig("artifact.source", "module %q has the source %q, which does not exist", name, source)
		}
		if err == nil {
			source, err = filepath.Rel(dir, copied)
		}
		if err != nil {
			return err
		}
		overrides[name] = map[string]string{"source": "./" + source}
	}
	if len(overrides) == 0 {
		return nil
	}
	return durable.WriteJSON(filepath.Join(dir, outsideOverride), map[string]any{"module": overrides})
}

// copyOutside copies a directory once, and returns the copy.
func (c *copier) copyOutside(ctx context.Context, path string) (string, error) {
	from, missing := filepath.EvalSymlinks(path)
	if missing != nil {
		from = path // whether it exists is only for those who may know
	}
	if err := c.allowed(from); err != nil {
		return "", err
	}
	if missing != nil {
		return "", missing
	}
	if to, ok := c.copies[from]; ok {
		return to, nil
	}
	to := filepath.Join(c.top, outsideDir, fmt.Sprint(len(c.copies)+1))
	c.copies[from] = to
	if err := os.MkdirAll(to, 0o700); err != nil {
		return "", err
	}
	if err := copyLocal(ctx, from, to, c.allowed); err != nil {
		return "", err
	}
	return to, c.followCalls(ctx, from, to, ".")
}
