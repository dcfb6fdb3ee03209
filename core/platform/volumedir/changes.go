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
	err = walkTree(ctx, dir, func(e entry, stat *syscall.Stat_t, parent uint64) error {
		switch fileType(stat) {
		case unix.S_IFDIR:
			next.Noted = append(next.Noted, directoryID(e.path, stat))
		case unix.S_IFREG:
			isOld := since.isAfter(stat) && isNoted(since.Noted, parent)
			if isOld && !isNoted(since.Noted, unsettledID(stat)) {
				return nil
			}
			noteUnsettled(&next, e, stat)
			return changed(e.path)
		}
		return nil
	})
	if err != nil {
		return Mark{}, err
	}
	slices.Sort(next.Noted)
	return next, nil
}

// noteUnsettled lets the next ListChanges name a file again, if its ctime would hide a write.
func noteUnsettled(m *Mark, e entry, stat *syscall.Stat_t) {
	if !m.isAfter(stat) {
		return
	}

	f, err := e.open(stat)
	if err != nil || isUnsettled(f, stat) {
		m.Noted = append(m.Noted, unsettledID(stat))
	}
	_ = f.Close() // only read, or nil
}

// Fingerprint returns a hash of the names, sizes and ctimes in a directory tree. If two fingerprints differ, the tree
// has changed between them.
func Fingerprint(ctx context.Context, dir string) (uint64, error) {
	sum, _, err := Survey(ctx, dir)
	return sum, err
}

// Survey returns the Fingerprint of a tree, and what the tree uses.
func Survey(ctx context.Context, dir string) (fingerprint uint64, _ Usage, _ error) {
	var used Tally
	err := walkTree(ctx, dir, func(e entry, stat *syscall.Stat_t, _ uint64) error {
		hash := fnv.New64a()
		fmt.Fprintln(hash, e.path, stat.Ino, stat.Size, stat.Ctim.Nano())
		fingerprint += hash.Sum64() // independent of the order
		used.Add(stat)
		return nil
	})
	return fingerprint, used.Usage, err
}

// visitor gets an entry of a tree, and the directoryID of the directory that has it.
type visitor func(e entry, stat *syscall.Stat_t, parent uint64) error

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
		return visit(e, stat, parent)
	}
	dir, err := e.open(stat)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // only read
	if err := visit(e, stat, parent); err != nil {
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
