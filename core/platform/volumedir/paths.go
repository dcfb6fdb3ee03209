package volumedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// longPath is the length from which Reach shortens a path. It leaves room to append names.
const longPath = unix.PathMax / 2

// Reach calls use with another path to the same entry, which is short enough for the kernel. A path that a program
// can use in its volume may be too long below the directory of a copy.
func Reach(path string, use func(short string) error) error {
	cut := strings.LastIndexByte(path[:min(len(path), longPath)], '/')
	if len(path) < longPath || cut < longPath/2 { // the second: no file has such a name
		return use(path)
	}

	dir, err := os.OpenFile(path[:cut], unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // only a path
	return Reach(fmt.Sprintf("/proc/self/fd/%d%s", dir.Fd(), path[cut:]), use)
}

// Below is Reach for a name in a tree that no program writes to. The error is fs.ErrNotExist unless only directories
// lead there, so that nothing follows a link out of the tree.
func Below(dir, name string, use func(path string) error) error {
	if !filepath.IsLocal(name) || filepath.Clean(name) != name {
		return fmt.Errorf("%q is not a path in the volume", name)
	}
	if filepath.Dir(name) == "." {
		return Reach(filepath.Join(dir, name), use)
	}

	return Below(dir, filepath.Dir(name), func(parent string) error {
		info, err := os.Lstat(parent)
		if err != nil {
			return err
		}
		if !info.IsDir() {
			return fs.ErrNotExist
		}
		return Reach(filepath.Join(parent, filepath.Base(name)), use)
	})
}

// Found is an entry that Walk has found.
type Found struct {
	Name string // below the root, which is "."
	Path string // valid during the visit
	Info fs.FileInfo
	Stat *syscall.Stat_t
}

// Walk is filepath.Walk for paths of any length. It visits a directory before it reads it, and skips what is deleted
// meanwhile. dir may be a link to another disk.
func Walk(dir string, visit func(Found) error) error {
	return walkPath(dir+"/", ".", visit)
}

func walkPath(path, name string, visit func(Found) error) error {
	unlessGone := func(err error) error {
		isGone := errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP)
		if isGone && name != "." {
			return nil
		}
		return err
	}

	info, err := os.Lstat(path)
	if err != nil {
		return unlessGone(err)
	}
	stat, _ := info.Sys().(*syscall.Stat_t) // Linux has no other type
	if err := visit(Found{name, path, info, stat}); err != nil || !info.IsDir() {
		return err
	}

	entries, err := os.ReadDir(path)
	if err != nil {
		return unlessGone(err)
	}
	for _, e := range entries {
		err := Reach(filepath.Join(path, e.Name()), func(short string) error {
			return walkPath(short, filepath.Join(name, e.Name()), visit)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
