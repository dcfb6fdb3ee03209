// Package nodefile opens files of the node for users who may not read all of them. The driver runs with more
// permissions than the user who gives the path, so it must check what that user may read.
//
// Open follows a path one name at a time, and checks each directory through the file descriptor that the next step
// uses. So the checked file is the one that is read, even if links change at the same time.
package nodefile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Rule defines which files may be read.
type Rule struct {
	// Private are directories whose files must not be read, also not through symbolic links, mounts or hard links.
	Private []string
	// Public allows only files that every user of the node may read.
	Public bool
}

// ForbiddenError is the error for a file that the rule does not allow.
type ForbiddenError struct {
	Path    string // the file, or a directory on the way to it
	Private bool   // the file is in a private directory; otherwise some users of the node may not read it
}

// ErrNotFile is the error for a pipe, a socket or a device.
var ErrNotFile = errors.New("it is neither a file nor a directory")

// Error implements error.
func (e *ForbiddenError) Error() string {
	if e.Private {
		return e.Path + " belongs to the daemon"
	}
	return "not every user of the node may read " + e.Path
}

const (
	// maxLinks is the kernel's limit for symbolic links in a path.
	maxLinks = 40
	readable = 0o4 // for others
	passable = 0o1
)

// Reader opens the files that a rule allows. Make a new one for each operation, because it reads the list of mounts
// only once.
type Reader struct {
	rule    Rule
	private privateFiles
}

// NewReader reads the mounts of the private directories and returns a Reader.
func NewReader(rule Rule) (*Reader, error) {
	r := &Reader{rule: rule}
	var err error
	if len(rule.Private) > 0 {
		r.private, err = findPrivate(rule.Private)
	}
	return r, err
}

// Open opens a file or a directory, and returns its path without links. It returns fs.ErrNotExist for a missing file
// only if the user may know that: otherwise the error is a ForbiddenError.
func (r *Reader) Open(path string) (_ *os.File, place string, err error) {
	if !filepath.IsAbs(path) {
		return nil, "", fmt.Errorf("%q is not an absolute path", path)
	}
	found, err := r.walk(path)
	if err != nil {
		return nil, "", err
	}
	defer func() { err = errors.Join(err, found.Close()) }()
	info, err := found.Stat()
	if err != nil {
		return nil, "", pathError(path, err)
	}
	if !info.IsDir() && !info.Mode().IsRegular() {
		return nil, "", pathError(path, ErrNotFile) // opening a device or a pipe can have side effects
	}
	// Open the file that was found, not its name: the name may refer to another file by now.
	file, err := os.OpenFile(handle(found), os.O_RDONLY, 0)
	if err != nil {
		return nil, "", pathError(path, err)
	}
	place, err = os.Readlink(handle(file))
	if err == nil {
		err = r.checkFile(file, place)
	}
	if err != nil {
		return nil, "", errors.Join(err, file.Close())
	}
	return file, place, nil
}

func (r *Reader) checkFile(file *os.File, place string) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if r.rule.Public && !info.IsDir() {
		var system unix.Statfs_t
		if err := unix.Fstatfs(int(file.Fd()), &system); err != nil {
			return pathError(place, err)
		}
		// Files of /proc and /sys may be unreadable although their mode allows reading.
		if system.Type == unix.PROC_SUPER_MAGIC || system.Type == unix.SYSFS_MAGIC {
			return &ForbiddenError{Path: place}
		}
	}
	return r.Check(place, info)
}

// Check checks a file that the caller has found in an opened directory. place is the file's path without links.
func (r *Reader) Check(place string, info fs.FileInfo) error {
	inside, err := r.private.contains(place, info)
	if inside {
		return &ForbiddenError{Path: place, Private: true}
	}
	if err != nil {
		return err
	}
	if r.rule.Public {
		need := fs.FileMode(readable)
		if info.IsDir() {
			need |= passable
		}
		if info.Mode()&fs.ModeSymlink == 0 && info.Mode()&need != need {
			return &ForbiddenError{Path: place}
		}
	}
	return nil
}

// Root returns an open directory as an os.Root, so that links in it cannot lead to files outside.
func Root(dir *os.File) (*os.Root, error) { return os.OpenRoot(handle(dir)) }

// handle returns a path to an open file. It stays valid when the file's name changes.
func handle(file *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(file.Fd())) }

// walk follows a path from the root directory. It returns the file as an O_PATH descriptor, which cannot be read.
func (r *Reader) walk(path string) (at *os.File, err error) {
	at, err = step(nil, "/")
	defer func() {
		if err != nil && at != nil {
			err = errors.Join(err, at.Close())
			at = nil
		}
	}()
	links := 0
	for rest := names(path); err == nil && len(rest) > 0; {
		name := rest[0]
		rest = rest[1:]
		if err := r.checkPassable(at); err != nil {
			return at, err
		}
		next, err := step(at, name)
		if err != nil {
			return at, pathError(path, err)
		}
		target, isLink, err := linkOf(next)
		if err != nil || !isLink {
			_ = at.Close() // nothing was written to it
			at = next
			if err != nil {
				return at, err
			}
			continue
		}
		_ = next.Close() // the link; nothing was written to it
		links++
		if links > maxLinks {
			return at, pathError(path, unix.ELOOP)
		}
		rest = append(names(target), rest...)
		if filepath.IsAbs(target) {
			_ = at.Close()
			at, err = step(nil, "/")
			if err != nil {
				return nil, err
			}
		}
	}
	return at, err
}

// checkPassable checks whether every user may pass through a directory.
func (r *Reader) checkPassable(dir *os.File) error {
	if !r.rule.Public {
		return nil
	}
	info, err := dir.Stat()
	if err != nil || !info.IsDir() || info.Mode()&passable != 0 {
		return err // the next step fails if this is not a directory
	}
	place, err := os.Readlink(handle(dir))
	if err != nil {
		return err
	}
	return &ForbiddenError{Path: place, Private: r.private.covers(place)}
}

// names splits a path into its names. It keeps "..", because that depends on where a link has led.
func names(path string) []string {
	return strings.FieldsFunc(path, func(r rune) bool { return r == '/' })
}

func step(at *os.File, name string) (*os.File, error) {
	dir := unix.AT_FDCWD
	if at != nil {
		dir = int(at.Fd())
	}
	fd, err := unix.Openat(dir, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

func linkOf(file *os.File) (target string, is bool, err error) {
	info, err := file.Stat()
	if err != nil || info.Mode()&fs.ModeSymlink == 0 {
		return "", false, err
	}
	buffer := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(int(file.Fd()), "", buffer)
	return string(buffer[:max(n, 0)]), true, err
}

// pathError returns an error with the caller's path instead of a path from handle.
func pathError(path string, err error) error {
	var of *fs.PathError
	if errors.As(err, &of) {
		err = of.Err
	}
	return &fs.PathError{Op: "open", Path: path, Err: err}
}
