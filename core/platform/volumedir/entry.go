package volumedir

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// entry is a name in an open directory of a volume that programs write to. Its methods follow no links.
type entry struct {
	dir  *os.File
	name string
	path string // below the root of the volume
}

// errGone says that an entry was deleted, or replaced by one of another type.
var errGone = errors.New("it is deleted or replaced")

// openTree returns the root of a volume as an entry. The caller closes its dir.
func openTree(path string) (entry, error) {
	dir, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
	return entry{dir: dir, name: ".", path: "."}, err
}

func (e entry) child(dir *os.File, name string) entry {
	return entry{dir: dir, name: name, path: filepath.Join(e.path, name)}
}

// explain returns errGone for the errors that a concurrent change causes, and adds the path to the others.
func (e entry) explain(op string, err error) error {
	for _, gone := range []error{unix.ENOENT, unix.ENOTDIR, unix.ELOOP, unix.ENXIO} {
		if errors.Is(err, gone) {
			return errGone
		}
	}
	return &fs.PathError{Op: op, Path: e.path, Err: err}
}

func (e entry) stat() (*syscall.Stat_t, error) {
	var s unix.Stat_t
	if err := unix.Fstatat(int(e.dir.Fd()), e.name, &s, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return nil, e.explain("stat", err)
	}
	return &syscall.Stat_t{
		Dev: s.Dev, Ino: s.Ino, Nlink: s.Nlink, Mode: s.Mode, Uid: s.Uid, Gid: s.Gid, Rdev: s.Rdev, Size: s.Size,
		Blocks: s.Blocks, Atim: syscall.Timespec(s.Atim), Mtim: syscall.Timespec(s.Mtim), Ctim: syscall.Timespec(s.Ctim),
	}, nil
}

// open opens the file or directory that stat describes, and updates stat. It may be another one of that type by now.
func (e entry) open(stat *syscall.Stat_t) (*os.File, error) {
	fd, err := unix.Openat(int(e.dir.Fd()), e.name, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, e.explain("open", err)
	}
	wanted := fileType(stat)
	err = syscall.Fstat(fd, stat)
	if err == nil && fileType(stat) != wanted {
		err = unix.ENOENT
	}
	if err != nil {
		_ = unix.Close(fd) // only read
		return nil, e.explain("stat", err)
	}
	return os.NewFile(uintptr(fd), e.path), nil
}

func (e entry) readLink() (string, error) {
	target := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(int(e.dir.Fd()), e.name, target)
	if errors.Is(err, unix.EINVAL) {
		return "", errGone
	}
	if err != nil {
		return "", e.explain("readlink", err)
	}
	return string(target[:n]), nil
}

func fileType(stat *syscall.Stat_t) uint32 { return stat.Mode & unix.S_IFMT }

// forEachName calls use with each name in a directory. The directory may be deleted meanwhile.
func forEachName(ctx context.Context, dir *os.File, use func(name string) error) error {
	for {
		names, err := dir.Readdirnames(1000)
		for _, name := range names {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if err := use(name); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
