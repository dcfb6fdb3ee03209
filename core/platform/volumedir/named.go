package volumedir

import (
	"context"
	"os"
	"strings"
)

// named is a tree of the entries that may have changed. nil stands for a directory with all that it has.
type named map[string]named

// add names a path below the root. withAll also names all that is below it. It returns the number of new names.
func (n named) add(path string, withAll bool) (added int) {
	if n == nil || path == "." {
		return 0
	}

	name, rest, isDeeper := strings.Cut(path, "/")
	if _, exists := n[name]; !exists {
		n[name], added = named{}, 1
	}
	if isDeeper {
		return added + n[name].add(rest, withAll)
	}
	if withAll {
		n[name] = nil
	}
	return added
}

// union returns the entries of both trees. It takes over their parts.
func (n named) union(other named) named {
	if n == nil || other == nil {
		return nil
	}

	for name, below := range other {
		if own, exists := n[name]; exists {
			below = own.union(below)
		}
		n[name] = below
	}
	return n
}

// forEachNamed is forEachName for the entries of only, which need not exist.
func forEachNamed(ctx context.Context, dir *os.File, only named, use func(name string) error) error {
	if only == nil {
		return forEachName(ctx, dir, use)
	}

	for name := range only {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := use(name); err != nil {
			return err
		}
	}
	return nil
}
