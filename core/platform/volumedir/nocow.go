package volumedir

import (
	"context"
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/btrfs"
)

// ListNoCOW returns the files and directories of a tree that have the flag of `chattr +C`, which rsync does not copy.
// The name of a directory ends with a slash.
func ListNoCOW(ctx context.Context, dir string) (names [][]byte, err error) {
	if !btrfs.Has(dir) {
		return nil, nil
	}

	err = walkTree(ctx, dir, func(e entry, stat *syscall.Stat_t, _ uint64) error {
		if fileType(stat) != unix.S_IFREG && fileType(stat) != unix.S_IFDIR {
			return nil
		}
		f, err := e.open(stat)
		if err != nil {
			return err
		}

		if btrfs.IsNoCOW(f) {
			name := e.path
			if fileType(stat) == unix.S_IFDIR {
				name += "/"
			}
			names = append(names, []byte(name))
		}
		return f.Close()
	})
	return names, err
}

// SetNoCOW gives the flag of `chattr +C` to a file or a directory of a copy, if its file system has that flag. btrfs
// sets it only on an empty file, so a file that lacked it must be filled again.
func SetNoCOW(path string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if canHave := info.IsDir() || info.Mode().IsRegular(); !canHave || !btrfs.Has(path) {
		return nil
	}

	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // only read
	return setNoCOW(f, true)
}

// copyNoCOW gives a copy the flag of its source, before it gets the content. Otherwise they could share no blocks.
func copyNoCOW(to, from *os.File) error {
	if !btrfs.HasFile(to) || !btrfs.HasFile(from) {
		return nil
	}
	return setNoCOW(to, btrfs.IsNoCOW(from))
}

func setNoCOW(f *os.File, isSet bool) error {
	if btrfs.IsNoCOW(f) == isSet {
		return nil
	}
	if err := os.Truncate(f.Name(), 0); err != nil && !errors.Is(err, unix.EISDIR) {
		return err
	}
	return btrfs.SetNoCOW(f, isSet)
}

// copyDirectoryNoCOW is copyNoCOW for a directory, whose new files inherit the flag.
func copyDirectoryNoCOW(to string, from *os.File) error {
	if !btrfs.HasFile(from) {
		return nil
	}
	dir, err := os.Open(to)
	if err != nil {
		return err
	}
	return errors.Join(copyNoCOW(dir, from), dir.Close())
}
