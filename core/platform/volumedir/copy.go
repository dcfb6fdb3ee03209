package volumedir

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
)

// chunkSize is how many bytes are copied between two checks of the context.
const chunkSize = 16 << 20

// copier copies one directory tree, with owners, modes, times, extended attributes, holes and links. It skips sockets,
// because only the process that created a socket can use it.
type copier struct {
	to      string        // only instar writes here
	live    bool          // programs write during the copy, so files may disappear
	helpers chan struct{} // has a slot for each further goroutine; nil: none
	copied  *atomic.Int64 // bytes so far; may be nil

	linkSync sync.Mutex
	links    map[inode]string // copies of files with several hard links

	files, bytes atomic.Int64
}

type inode struct{ dev, ino uint64 }

// copyTree copies the directory from to the new directory to.
func copyTree(ctx context.Context, from, to string, live bool) (core.VolumeCopy, error) {
	return (&copier{to: to, live: live}).copyFrom(ctx, from)
}

func (c *copier) copyFrom(ctx context.Context, from string) (core.VolumeCopy, error) {
	root, err := os.OpenRoot(from) // instances write here, so links must not lead outside of it
	if err != nil {
		return core.VolumeCopy{}, err
	}
	defer func() { _ = root.Close() }() // only read

	c.links = map[inode]string{}
	err = WhileRoomLasts(ctx, filepath.Dir(c.to), func(ctx context.Context) error { return c.copyEntry(ctx, root, ".") })
	return core.VolumeCopy{Files: c.files.Load(), Bytes: c.bytes.Load()}, err
}

// copyEntry copies a file, a directory or another entry of the tree. parent is the directory that has it.
func (c *copier) copyEntry(ctx context.Context, parent *os.Root, name string) error {
	return Reach(filepath.Join(c.to, name), func(to string) error { return c.copyEntryTo(ctx, parent, name, to) })
}

func (c *copier) copyEntryTo(ctx context.Context, parent *os.Root, name, to string) error {
	if err := ctx.Err(); err != nil {
		return context.Cause(ctx)
	}
	info, err := parent.Lstat(filepath.Base(name))
	if err != nil {
		return c.ignoreMissing(err)
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return fmt.Errorf("%s: its owner is not known", name)
	}
	switch info.Mode().Type() {
	case fs.ModeDir:
		return c.copyDirectory(ctx, parent, name, to, stat)
	case 0:
		return c.copyFile(ctx, parent, name, to, stat)
	case fs.ModeSymlink:
		target, err := parent.Readlink(filepath.Base(name))
		if err != nil {
			return c.ignoreMissing(err)
		}
		if err := os.Symlink(target, to); err != nil {
			return err
		}
	case fs.ModeSocket:
		return nil
	default: // named pipes and devices
		if err := copyNode(name, to, stat); err != nil {
			return err
		}
	}
	c.files.Add(1)
	return copyMetadata(to, stat, nil)
}

// copyNode creates the copy of a named pipe or a device.
func copyNode(name, to string, stat *syscall.Stat_t) error {
	if err := unix.Mknod(to, stat.Mode, int(stat.Rdev)); err != nil { // device numbers of the kernel fit into an int
		return fmt.Errorf("%s is a device or a named pipe, which cannot be made again: %w", name, err)
	}
	return nil
}

// ignoreMissing returns nil for a missing file if programs write during the copy, else err.
func (c *copier) ignoreMissing(err error) error {
	if c.live && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (c *copier) copyDirectory(ctx context.Context, parent *os.Root, name, to string, stat *syscall.Stat_t) error {
	root, err := parent.OpenRoot(filepath.Base(name))
	if err != nil {
		return c.ignoreMissing(err)
	}
	defer func() { _ = root.Close() }() // only read

	dir, err := root.Open(".")
	if err != nil {
		return c.ignoreMissing(err)
	}
	defer func() { _ = dir.Close() }() // only read
	if err := os.Mkdir(to, 0o700); err != nil {
		return err
	}
	if err := copyDirectoryNoCOW(to, dir); err != nil {
		return err
	}

	for {
		names, err := dir.Readdirnames(1000)
		if err := c.copyEntries(ctx, root, name, names); err != nil {
			return err
		}
		if errors.Is(err, io.EOF) {
			return copyMetadata(to, stat, dir) // last, because new entries change the directory's times
		}
		if err != nil {
			return err
		}
	}
}

// copyEntries copies some entries of the directory dir. Helpers that are free take a part of them.
func (c *copier) copyEntries(ctx context.Context, root *os.Root, dir string, names []string) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	var taken atomic.Int64
	copyNext := func() (hasMore bool) {
		i := int(taken.Add(1)) - 1
		if i >= len(names) {
			return false
		}
		if err := c.copyEntry(ctx, root, filepath.Join(dir, names[i])); err != nil {
			fail(err)
		}
		return ctx.Err() == nil
	}

	var group sync.WaitGroup
	for hasMore := len(names) > 0; hasMore; hasMore = copyNext() {
		select {
		case c.helpers <- struct{}{}:
			group.Go(func() {
				for hasMore := true; hasMore; {
					hasMore = copyNext()
				}
				<-c.helpers
			})
		default:
		}
	}
	group.Wait()
	return context.Cause(ctx)
}

func (c *copier) copyFile(ctx context.Context, parent *os.Root, name, to string, stat *syscall.Stat_t) error {
	id := inode{stat.Dev, stat.Ino}
	if stat.Nlink > 1 {
		c.linkSync.Lock()
		defer c.linkSync.Unlock()
		if first, linked := c.links[id]; linked {
			c.files.Add(1)
			return Reach(first, func(first string) error { return os.Link(first, to) })
		}
	}

	from, err := parent.OpenFile(filepath.Base(name), os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0)
	if err != nil {
		return c.ignoreMissing(err)
	}
	defer func() { _ = from.Close() }() // only read
	if now, err := from.Stat(); err != nil || !now.Mode().IsRegular() {
		return errors.Join(err, fmt.Errorf("%s is replaced while it is copied", name))
	}
	file, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := copyNoCOW(file, from); err != nil {
		return errors.Join(err, file.Close())
	}

	bytes, err := copyCounted(ctx, file, from, c.copied)
	if err := errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("copy %s: %w", name, err)
	}
	if stat.Nlink > 1 {
		c.links[id] = filepath.Join(c.to, name)
	}
	c.files.Add(1)
	c.bytes.Add(bytes)
	return copyMetadata(to, stat, from)
}

// copyData copies the content of a file except its holes, and returns the number of bytes. Some file systems then share
// the blocks.
func copyData(ctx context.Context, to, from *os.File) (bytes int64, err error) {
	return copyCounted(ctx, to, from, nil)
}

// copyCounted is copyData for a copy whose progress is shown. It hands each chunk to the disk at once, so that the
// final sync is short. copied may be nil.
func copyCounted(ctx context.Context, to, from *os.File, copied *atomic.Int64) (bytes int64, err error) {
	info, err := from.Stat()
	if err != nil {
		return 0, err
	}
	size := info.Size()
	if err := to.Truncate(size); err != nil {
		return 0, err
	}
	for at := int64(0); at < size; {
		begin, end := findData(from, at, size)
		if begin == size {
			break
		}
		for at = begin; at < end; {
			if ctx.Err() != nil {
				return bytes, context.Cause(ctx)
			}
			n, err := copyRange(to, from, at, min(end-at, chunkSize))
			if err != nil {
				return bytes, err
			}
			if n == 0 { // the file was truncated during the copy
				return bytes, nil
			}
			if copied != nil {
				copied.Add(n)
			}
			if copied != nil && n == chunkSize {
				_ = unix.SyncFileRange(int(to.Fd()), at, n, unix.SYNC_FILE_RANGE_WRITE) // the final sync reports errors
			}
			at, bytes = at+n, bytes+n
		}
	}
	return bytes, nil
}

// findData returns the next range of a file that is not a hole. If there is none, begin is size.
func findData(f *os.File, at, size int64) (begin, end int64) {
	begin, err := unix.Seek(int(f.Fd()), at, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) {
		return size, size
	}
	if err != nil { // this file system does not report holes
		return at, size
	}
	end, err = unix.Seek(int(f.Fd()), begin, unix.SEEK_HOLE)
	if err != nil {
		return begin, size
	}
	return begin, min(end, size)
}

func copyRange(to, from *os.File, at, length int64) (int64, error) {
	in, out := at, at
	n, err := unix.CopyFileRange(int(from.Fd()), &in, int(to.Fd()), &out, int(length), 0)
	if n > 0 || err != nil && errors.Is(err, unix.ENOSPC) {
		return int64(n), err
	}
	// Not every file system supports copy_file_range, and some report that by copying 0 bytes.
	return io.Copy(io.NewOffsetWriter(to, at), io.NewSectionReader(from, at, length))
}

// copyMetadata sets the owner, mode and times of a copy. If from is not nil, it also copies the extended attributes of
// from.
func copyMetadata(to string, stat *syscall.Stat_t, from *os.File) error {
	if err := os.Lchown(to, int(stat.Uid), int(stat.Gid)); err != nil {
		return err
	}
	if from != nil {
		if err := copyAttributes(to, from); err != nil {
			return err
		}
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFLNK {
		if err := unix.Chmod(to, stat.Mode&0o7777); err != nil {
			return &os.PathError{Op: "chmod", Path: to, Err: err}
		}
	}
	times := []unix.Timespec{unix.Timespec(stat.Atim), unix.Timespec(stat.Mtim)}
	if err := unix.UtimesNanoAt(unix.AT_FDCWD, to, times, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return &os.PathError{Op: "set the times of", Path: to, Err: err}
	}
	return nil
}

// maxAttribute is Linux's limit for the size of an extended attribute, and of the list of their names.
const maxAttribute = 64 << 10

func copyAttributes(to string, from *os.File) error {
	return forEachAttribute(from, func(name string, value []byte) error { return unix.Lsetxattr(to, name, value, 0) })
}

// forEachAttribute calls use with each extended attribute of a file.
func forEachAttribute(from *os.File, use func(name string, value []byte) error) error {
	if size, err := unix.Flistxattr(int(from.Fd()), nil); size == 0 && err == nil {
		return nil // most files have none, and need no buffer
	}

	list := make([]byte, maxAttribute)
	n, err := unix.Flistxattr(int(from.Fd()), list)
	if errors.Is(err, unix.ENOTSUP) || n == 0 && err == nil {
		return nil
	}
	if err != nil {
		return fmt.Errorf("extended attributes of %s: %w", from.Name(), err)
	}
	value := make([]byte, maxAttribute)
	for _, name := range splitNames(list[:n]) {
		size, err := unix.Fgetxattr(int(from.Fd()), name, value)
		if errors.Is(err, unix.ENODATA) {
			continue
		}
		if err == nil {
			err = use(name, value[:size])
		}
		if err != nil {
			return fmt.Errorf("extended attribute %s of %s: %w", name, from.Name(), err)
		}
	}
	return nil
}

// splitNames splits a list of names that each end with a zero byte.
func splitNames(list []byte) (names []string) {
	begin := 0
	for i, b := range list {
		if b == 0 {
			names = append(names, string(list[begin:i]))
			begin = i + 1
		}
	}
	return names
}
