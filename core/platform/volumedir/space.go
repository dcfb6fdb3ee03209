package volumedir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// The reserve of a file system belongs to applications (I17). They write into it while instar gives up room.
const (
	bytesPerReserved  = 50
	minReservedBytes  = 64 << 20
	maxReservedBytes  = 1 << 30
	inodesPerReserved = 10
	maxReservedInodes = 50_000
)

// What a fast program uses in a second.
const (
	bytesPerSecond  = 4 << 30
	inodesPerSecond = 200_000
)

// Usage is an amount of room on a file system.
type Usage struct {
	Bytes  int64 `json:"bytes,omitempty"`
	Inodes int64 `json:"inodes,omitempty"`
}

func (u Usage) plus(more Usage) Usage { return Usage{u.Bytes + more.Bytes, u.Inodes + more.Inodes} }

// Beyond returns how much more u is than has.
func (u Usage) Beyond(has Usage) Usage {
	return Usage{max(0, u.Bytes-has.Bytes), max(0, u.Inodes-has.Inodes)}
}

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
	var needs Usage
	for _, dir := range dirs {
		used, err := spaceForCopy(dir, to)
		if err != nil {
			return err
		}
		needs = needs.plus(used)
	}
	return CheckRoom(to, needs)
}

// spaceForCopy returns what a copy of the directory from needs in the directory to.
func spaceForCopy(from, to string) (Usage, error) {
	if sharesBlocks(from, to) { // those file systems create inodes as they need them
		return Usage{}, nil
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
		if err := CheckRoom(dir, Usage{Bytes: byDevice[device]}); err != nil {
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

// WhileRoomLasts calls write with a context that ends when the file system of a directory has only its reserve left.
// A check before is not enough: the source may grow, and other programs write, too.
func WhileRoomLasts(ctx context.Context, dir string, write func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for retry.Pause(ctx, RoomLasts(dir)) == nil {
			if err := CheckRoom(dir, Usage{}); errors.Is(err, ErrNoRoom) {
				cancel(err)
			}
		}
	}()

	err := write(ctx)
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, ErrNoRoom) {
		return cause
	}
	return err
}

// RoomLasts returns when the file system of a directory must be checked again; at most a second.
func RoomLasts(dir string) time.Duration {
	free, reserve, err := readRoom(dir)
	if err != nil {
		return time.Second
	}

	spare := free.Beyond(reserve)
	seconds := min(1, float64(spare.Bytes)/bytesPerSecond, float64(spare.Inodes)/inodesPerSecond)
	return max(5*time.Millisecond, time.Duration(seconds*float64(time.Second)))
}

// CheckRoom returns an error if the file system has too little free space for more bytes.
func (d Dir) CheckRoom(needs int64) error {
	if err := d.prepareSnapshots(); err != nil {
		return err
	}
	return CheckRoom(d.snapshotRoot(), Usage{Bytes: needs})
}

// CheckRoom returns ErrNoRoom unless the file system of a directory takes more, and keeps its reserve.
func CheckRoom(dir string, needs Usage) error {
	free, reserve, err := readRoom(dir)
	needs = needs.plus(reserve)
	switch {
	case err != nil:
		return err
	case free.Bytes < needs.Bytes:
		return core.Errorf(core.CodeUnavailable, "%w: it needs %d MiB, and %d MiB are free below %s",
			ErrNoRoom, needs.Bytes>>20, free.Bytes>>20, dir)
	case free.Inodes < needs.Inodes:
		return core.Errorf(core.CodeUnavailable, "%w: it needs %d inodes, and %d are free below %s",
			ErrNoRoom, needs.Inodes, free.Inodes, dir)
	}
	return nil
}

// CheckInodes is CheckRoom for a caller that has its own reserve of bytes.
func CheckInodes(dir string) error { return CheckRoom(dir, Usage{Bytes: -maxReservedBytes}) }

func readRoom(dir string) (free, reserve Usage, err error) {
	var system unix.Statfs_t
	if err := unix.Statfs(dir, &system); err != nil {
		return free, reserve, fmt.Errorf("%s: %w", dir, err)
	}

	free = Usage{int64(system.Bavail) * system.Bsize, int64(min(system.Ffree, math.MaxInt64))}
	if system.Blocks == 0 { // it has no limit, like ramfs
		free.Bytes = math.MaxInt64
	}
	if system.Files == 0 { // like btrfs
		free.Inodes = math.MaxInt64
	}
	reserve.Bytes = min(max(int64(system.Blocks)*system.Bsize/bytesPerReserved, minReservedBytes), maxReservedBytes)
	reserve.Inodes = int64(min(system.Files/inodesPerReserved, maxReservedInodes))
	return free, reserve, nil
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

// Tally adds up what the entries of a tree use. A file with several names counts once.
type Tally struct {
	Usage
	linked map[inode]bool
}

// Add counts an entry.
func (t *Tally) Add(stat *syscall.Stat_t) {
	if stat.Nlink > 1 && fileType(stat) != unix.S_IFDIR {
		id := inode{stat.Dev, stat.Ino}
		if t.linked[id] {
			return
		}
		if t.linked == nil {
			t.linked = map[inode]bool{}
		}
		t.linked[id] = true
	}

	// XFS allocates beyond the end of a growing file, and a copy does not get that.
	t.Bytes += min(stat.Blocks*512, (stat.Size+blockSize-1)/blockSize*blockSize)
	t.Inodes++
}

// diskUsage returns what a directory uses; nothing if it does not exist.
func diskUsage(dir string) (Usage, error) { return usageUntil(context.Background(), dir) }

// usageUntil is diskUsage that stops when ctx ends.
func usageUntil(ctx context.Context, dir string) (Usage, error) {
	var sum Tally
	err := Walk(dir, func(f Found) error {
		sum.Add(f.Stat)
		return ctx.Err()
	})
	if errors.Is(err, fs.ErrNotExist) {
		return sum.Usage, nil
	}
	return sum.Usage, err
}
