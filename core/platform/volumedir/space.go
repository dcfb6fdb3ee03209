package volumedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
)

// reservedSpace must stay free on the file system after a copy, because databases stop when it is full.
const reservedSpace = 64 << 20

// CheckSpace returns an error if the file system has too little free space for a copy of the directories.
func (d Dir) CheckSpace(dirs ...string) error {
	if err := d.prepareSnapshots(); err != nil {
		return err
	}
	needs := int64(0)
	if !sharesBlocks(d.snapshotRoot()) {
		for _, dir := range dirs {
			used, err := diskUsage(dir)
			if err != nil {
				return err
			}
			needs += used
		}
	}
	return d.CheckRoom(needs)
}

// CheckRoom returns an error if the file system has too little free space for more bytes.
func (d Dir) CheckRoom(needs int64) error {
	if err := d.prepareSnapshots(); err != nil {
		return err
	}
	return checkRoom(d.snapshotRoot(), needs)
}

func checkRoom(dir string, needs int64) error {
	var system unix.Statfs_t
	if err := unix.Statfs(dir, &system); err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	if free := int64(system.Bavail) * system.Bsize; free < needs+reservedSpace { //nolint:gosec // no disk has 8 EiB
		return core.Errorf(core.CodeUnavailable, "no room for a copy: it needs %d MiB, and %d MiB are free below %s",
			(needs+reservedSpace)>>20, free>>20, filepath.Dir(dir))
	}
	return nil
}

// sharesBlocks reports whether copies share blocks with their source on the file system of a directory.
func sharesBlocks(dir string) bool {
	from, err := os.CreateTemp(dir, ".try-")
	if err != nil {
		return false
	}
	defer func() { _, _ = from.Close(), os.Remove(from.Name()) }()
	to, err := os.CreateTemp(dir, ".try-")
	if err != nil {
		return false
	}
	defer func() { _, _ = to.Close(), os.Remove(to.Name()) }()
	_, err = from.Write(make([]byte, 4096))
	return err == nil && unix.IoctlFileClone(int(to.Fd()), int(from.Fd())) == nil
}

// diskUsage returns the disk space that a directory uses.
func diskUsage(dir string) (bytes int64, err error) {
	err = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // deleted at the same time
			return nil
		}
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return nil //nolint:nilerr // deleted at the same time
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok {
			bytes += stat.Blocks * 512
		}
		return nil
	})
	return bytes, err
}
