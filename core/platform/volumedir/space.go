package volumedir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// reservedSpace must stay free on the file system after a copy, because databases stop when it is full.
const reservedSpace = 64 << 20

// ErrNoRoom is the cause of an error about free space.
var ErrNoRoom = errors.New("no room for a copy")

// CheckSpace returns an error if the file system of the snapshots has too little free space for a copy of the
// directories.
func (d Dir) CheckSpace(dirs ...string) error {
	if err := d.prepareSnapshots(); err != nil {
		return err
	}
	return checkSpace(d.snapshotRoot(), dirs...)
}

// checkSpace is CheckSpace for a copy into the directory to.
func checkSpace(to string, dirs ...string) error {
	var needs int64
	for _, dir := range dirs {
		used, err := spaceForCopy(dir, to)
		if err != nil {
			return err
		}
		needs += used
	}
	return checkRoom(to, needs)
}

// spaceForCopy returns the bytes that a copy of the directory from needs in the directory to.
func spaceForCopy(from, to string) (int64, error) {
	if sharesBlocks(from, to) {
		return 0, nil
	}
	return diskUsage(from)
}

// Needs has the bytes that will be written for each volume, by its id.
type Needs map[string]int64

// CheckVolumeRoom returns an error unless each volume fits on its file system, which may be a disk of its own.
func (d Dir) CheckVolumeRoom(needs Needs) error {
	byDevice := map[uint64]int64{}
	for id, bytes := range needs {
		dir, device := d.placeOf(id)
		byDevice[device] += bytes
		if err := checkRoom(dir, byDevice[device]); err != nil {
			return err
		}
	}
	return nil
}

// placeOf returns the nearest existing directory above the data of a volume, and its device.
func (d Dir) placeOf(id string) (dir string, device uint64) {
	var stat unix.Stat_t
	dir = filepath.Join(string(d), id)
	for unix.Stat(dir, &stat) != nil && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	return dir, stat.Dev
}

// watchRoom returns a context that ends when a copy is about to fill the file system of a directory. The check before
// the copy is not enough: the source may grow, and other copies may begin.
func watchRoom(ctx context.Context, dir string) (watched context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for retry.Pause(ctx, 20*time.Millisecond) == nil {
			if err := checkRoom(dir, 0); errors.Is(err, ErrNoRoom) {
				cancel(err)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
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
		return core.Errorf(core.CodeUnavailable, "%w: it needs %d MiB, and %d MiB are free below %s",
			ErrNoRoom, (needs+reservedSpace)>>20, free>>20, dir)
	}
	return nil
}

// sharesBlocks reports whether a copy from one directory into another shares the blocks of its source. It tries that
// with files that have no names, so the program of a volume sees nothing.
func sharesBlocks(fromDir, toDir string) bool {
	from, err := os.OpenFile(fromDir, os.O_RDWR|unix.O_TMPFILE, 0o600)
	if err != nil {
		return false
	}
	defer func() { _ = from.Close() }() // that deletes it

	to, err := os.OpenFile(toDir, os.O_RDWR|unix.O_TMPFILE, 0o600)
	if err != nil {
		return false
	}
	defer func() { _ = to.Close() }()

	_, err = from.Write(make([]byte, 4096))
	return err == nil && unix.IoctlFileClone(int(to.Fd()), int(from.Fd())) == nil
}

// diskUsage returns the disk space that a directory uses. It may be a link to another disk.
func diskUsage(dir string) (bytes int64, err error) {
	err = filepath.WalkDir(dir+"/", func(_ string, entry fs.DirEntry, err error) error {
		isReplaced := entry != nil && (errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP))
		if isReplaced || errors.Is(err, fs.ErrNotExist) { // by a program, at the same time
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
