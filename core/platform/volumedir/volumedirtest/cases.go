package volumedirtest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// holeSize is the size of the holes that a comparison notices. It checks only files of this size or more.
const holeSize = 4 << 20

// sameTime is the mtime of all files, so that only the ctime shows a change.
var sameTime = time.Date(2020, 1, 2, 3, 4, 5, 6, time.UTC)

// Tree changes the files below a directory.
type Tree struct {
	T
	Dir    string
	mapped []byte // the file "mapped"
}

// Path returns the path of an entry.
func (v *Tree) Path(name string) string { return filepath.Join(v.Dir, name) }

// Write overwrites a file in place or creates it, and hides that from its mtime.
func (v *Tree) Write(name, content string) {
	v.Helper()
	Must(v, os.MkdirAll(filepath.Dir(v.Path(name)), 0o750))
	Must(v, os.WriteFile(v.Path(name), []byte(content), 0o640))
	Must(v, os.Chtimes(v.Path(name), sameTime, sameTime))
}

func (v *Tree) remove(name string)     { Must(v, durable.RemoveTree(v.Path(name))) }
func (v *Tree) rename(from, to string) { Must(v, os.Rename(v.Path(from), v.Path(to))) }
func (v *Tree) link(from, to string)   { v.remove(to); Must(v, os.Link(v.Path(from), v.Path(to))) }
func (v *Tree) symlink(target, name string) {
	v.remove(name)
	Must(v, os.Symlink(target, v.Path(name)))
}

// oddName is not valid UTF-8, and has characters that shells and lists of files interpret.
const oddName = "#-* \n\\\xff[a]"

// NewTree fills a directory with what Cases change.
func NewTree(t testing.TB, dir string) *Tree {
	v := &Tree{T: t, Dir: dir}
	for name, content := range map[string]string{
		"one": "1111", "two": "2222", "blue/sub/version": "1.0", "green/sub/version": "2.0", "first": "linked",
		"locked/file": "read only", oddName: "odd", "mapped": string(make([]byte, 8192)),
		"table": string(bytes.Repeat([]byte("row."), holeSize/4+100)),
	} {
		v.Write(name, content)
	}
	v.link("first", "second")
	v.link("first", "third")
	v.symlink("/etc", "outside")
	v.Write("sparse", "")
	Must(t, errors.Join(
		writeAt(v.Path("sparse"), []byte("end"), holeSize), unix.Mkfifo(v.Path("pipe"), 0o620),
		unix.Setxattr(v.Path("one"), "user.origin", []byte("here"), 0),
		unix.Setxattr(v.Path("blue"), "user.origin", []byte("here"), 0),
		unix.Setxattr(v.Path("green"), "system.posix_acl_default", acl(), 0),
		os.Chmod(v.Path("locked/file"), 0o444), os.Chmod(v.Path("locked"), 0o555),
	))
	f, err := os.OpenFile(v.Path("mapped"), os.O_RDWR, 0)
	Must(t, err)
	v.mapped, err = unix.Mmap(int(f.Fd()), 0, 8192, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	Must(t, errors.Join(err, f.Close()))
	t.Cleanup(func() { _ = unix.Munmap(v.mapped) })
	v.mapped[0] = 1
	return v
}

// TempDir is like t.TempDir, but avoids tmpfs, where each mark is zero. It may have read-only directories at the end.
func TempDir(t testing.TB) string {
	dir := t.TempDir()
	var system unix.Statfs_t
	err := unix.Statfs(dir, &system)
	if err == nil && system.Type == unix.TMPFS_MAGIC {
		dir, err = os.MkdirTemp("/var/tmp", "instar-test-") //nolint:usetesting // t.TempDir is on tmpfs
	}
	Must(t, err)
	t.Cleanup(func() { _ = durable.RemoveTree(dir) })
	return dir
}

// acl returns an access control list that lets the user 1234 read, as Linux stores it.
func acl() []byte {
	const noID = 1<<32 - 1
	data := binary.LittleEndian.AppendUint32(nil, 2)
	for _, e := range [][3]uint32{{0x01, 7, noID}, {0x02, 4, 1234}, {0x04, 5, noID}, {0x10, 5, noID}, {0x20, 0, noID}} {
		data = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(data, e[0]|e[1]<<16), e[2])
	}
	return data
}

func writeAt(path string, data []byte, at int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0o640)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, at)
	return errors.Join(err, f.Close())
}

func punch(path string, at, length int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, length)
	return errors.Join(err, f.Close())
}

// Cases has changes of a NewTree that a pass of a copy can miss.
var Cases = map[string]func(v *Tree){
	"nothing":              func(*Tree) {},
	"same size and mtime":  func(v *Tree) { v.Write("one", "one!"); v.Write(oddName, "ODD") },
	"second write by mmap": func(v *Tree) { v.mapped[1] = 2 },
	"renamed file":         func(v *Tree) { v.rename("one", "two") },
	"renamed directory":    func(v *Tree) { v.remove("blue"); v.rename("green", "blue") },
	"split link":           func(v *Tree) { v.remove("second"); v.Write("second", "split!") },
	"split first link":     func(v *Tree) { v.remove("first"); v.Write("first", "split!") },
	"split equal link":     func(v *Tree) { v.remove("third"); v.Write("third", "linked") },
	"new link":             func(v *Tree) { v.link("one", "two"); v.link("one", "blue/new") },
	"write through a link": func(v *Tree) { v.Write("second", "LINKED") },
	"truncated":            func(v *Tree) { Must(v, os.Truncate(v.Path("table"), 5000)) },
	"extended by a hole":   func(v *Tree) { Must(v, os.Truncate(v.Path("one"), holeSize)) },
	"punched hole":         func(v *Tree) { Must(v, punch(v.Path("table"), 4096, holeSize-4096)) },
	"written into a hole":  func(v *Tree) { Must(v, writeAt(v.Path("sparse"), []byte("middle"), holeSize/2-3)) },
	"zeros at the end":     func(v *Tree) { v.Write("one", "1\x00\x00\x00"); v.Write("two", "\x00\x00\x00\x00") },
	"deleted":              func(v *Tree) { v.remove("blue"); v.remove("first"); v.remove("locked") },
	"other target":         func(v *Tree) { v.symlink("/usr", "outside") },
	"changed types": func(v *Tree) {
		for _, name := range []string{"one", "blue", "outside", "pipe"} {
			v.remove(name)
		}
		v.Write("one/file", "below")
		v.Write("blue", "file")
		v.Write("outside/instar-was-here", "below a former link")
		v.Write("pipe", "")
		v.symlink("one", "green")
	},
	"attributes": func(v *Tree) {
		Must(v, errors.Join(
			unix.Removexattr(v.Path("one"), "user.origin"), unix.Removexattr(v.Path("blue"), "user.origin"),
			unix.Setxattr(v.Path("two"), "user.new", []byte("value"), 0),
			unix.Setxattr(v.Path("table"), "system.posix_acl_access", acl(), 0),
			os.Chmod(v.Path("first"), 0o755|fs.ModeSetuid), os.Chmod(v.Dir, 0o711),
		))
	},
	"moved below a default ACL": func(v *Tree) { v.rename("two", "green/two"); v.rename("pipe", "green/pipe") },
	"owners": func(v *Tree) {
		if os.Geteuid() == 0 {
			Must(v, errors.Join(os.Chown(v.Dir, 70, 71), os.Chown(v.Path("two"), 72, 73), os.Lchown(v.Path("outside"), 74, 75)))
		}
	},
	"read-only file": func(v *Tree) {
		Must(v, os.Chmod(v.Path("locked/file"), 0o644))
		v.Write("locked/file", "READ ONLY")
		Must(v, os.Chmod(v.Path("locked/file"), 0o444))
	},
}

// Age waits until a new mark is later than everything that was written so far. A pass then skips those files.
func Age(t testing.TB) {
	t.Helper()
	written := time.Now()
	waittest.Until(t, "the files are older than the margin", func() bool { return time.Since(written) > time.Second })
}

// WithoutMargin returns a mark with the time at, for a test that does not change the directory between at and the
// creation of the mark. Unlike Age, it does not wait. It returns when a change gets a ctime of at least at.
func WithoutMargin(m volumedir.Mark, at time.Time) volumedir.Mark {
	for {
		var coarse unix.Timespec
		if unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &coarse) != nil || coarse.Nano() >= at.UnixNano() {
			m.Time = at
			return m
		}
	}
}
