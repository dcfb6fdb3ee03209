package volumedir

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// ListChanges calls changed with the path below dir of each regular file that may have changed since a mark. That mark
// is zero or comes from an earlier call. It returns the mark for the next call, which has 8 bytes for each directory.
func ListChanges(ctx context.Context, dir string, since Mark, changed func(path string) error) (Mark, error) {
	next, err := NewMark(dir)
	if err != nil {
		return Mark{}, err
	}
	since = since.validated()
	err = walkTree(ctx, dir, func(path string, stat *syscall.Stat_t, parent uint64) error {
		switch fileType(stat) {
		case unix.S_IFDIR:
			next.Directories = append(next.Directories, directoryID(path, stat))
		case unix.S_IFREG:
			if !since.isAfter(stat) || !hasDirectory(since.Directories, parent) {
				return changed(path)
			}
		}
		return nil
	})
	if err != nil {
		return Mark{}, err
	}
	slices.Sort(next.Directories)
	return next, nil
}

// Fingerprint returns a hash of the names, sizes and ctimes in a directory tree. If two fingerprints differ, the tree
// has changed between them.
func Fingerprint(ctx context.Context, dir string) (uint64, error) {
	var sum uint64
	err := walkTree(ctx, dir, func(path string, stat *syscall.Stat_t, _ uint64) error {
		hash := fnv.New64a()
		fmt.Fprintln(hash, path, stat.Ino, stat.Size, stat.Ctim.Nano())
		sum += hash.Sum64() // independent of the order
		return nil
	})
	return sum, err
}

// visitor gets an entry of a tree, and the directoryID of the directory that has it.
type visitor func(path string, stat *syscall.Stat_t, parent uint64) error

// walkTree visits each entry of a tree that programs may write to.
func walkTree(ctx context.Context, dir string, visit visitor) error {
	root, err := openTree(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.dir.Close() }() // only read
	return walkEntry(ctx, root, 0, visit)
}

func walkEntry(ctx context.Context, e entry, parent uint64, visit visitor) error {
	stat, err := e.stat()
	if err != nil {
		return err
	}
	if fileType(stat) != unix.S_IFDIR {
		return visit(e.path, stat, parent)
	}
	dir, err := e.open(stat)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // only read
	if err := visit(e.path, stat, parent); err != nil {
		return err
	}
	id := directoryID(e.path, stat)
	return forEachName(ctx, dir, func(name string) error {
		if err := walkEntry(ctx, e.child(dir, name), id, visit); !errors.Is(err, errGone) {
			return err
		}
		return nil
	})
}
