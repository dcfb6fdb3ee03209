package volumedir

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/btrfs"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// journalRounds is how far a journal reaches back. A holder writes to two directories in turn.
const journalRounds = 3

// Journal has the paths that the last rounds have changed in a Mirror, so that a transfer need not walk. A copy of the
// value stays as it is. The zero value knows no round.
type Journal struct {
	rounds []round // the last one has not ended
}

type round struct {
	after   string          // the name of the state before it
	changed map[string]bool // true: the path was deleted with all below it, and may exist again
}

// State returns the name of the mirror's current state; empty: it has none.
func (j *Journal) State() string {
	if len(j.rounds) == 0 {
		return ""
	}
	return j.rounds[len(j.rounds)-1].after
}

func (j *Journal) endRound() {
	j.rounds = slices.Concat(j.rounds[max(0, len(j.rounds)-journalRounds):], []round{{rand.Text(), map[string]bool{}}})
}

// forget is for a change that a list of paths cannot tell. j may be nil.
func (j *Journal) forget() {
	if j != nil {
		j.rounds = nil
	}
}

// note adds a path and its directory. j may be nil.
func (j *Journal) note(path string, isDeleted bool) {
	if j == nil || len(j.rounds) == 0 {
		return
	}

	changed := j.rounds[len(j.rounds)-1].changed
	changed[path] = changed[path] || isDeleted
	if _, has := changed[filepath.Dir(path)]; !has {
		changed[filepath.Dir(path)] = false
	}
	if len(changed) > maxNames || changed["."] {
		j.forget()
	}
}

// ErrUnknownState says that a journal does not reach back to a state.
var ErrUnknownState = errors.New("the changes since that state are not known")

// Changes describes each entry of the mirror in dir that has changed since a state, a directory before its entries.
func (j *Journal) Changes(dir, since string) (all []Change, err error) {
	first := slices.IndexFunc(j.rounds, func(r round) bool { return r.after == since })
	if first < 0 {
		return nil, ErrUnknownState
	}

	changed := map[string]bool{}
	for _, r := range j.rounds[first : len(j.rounds)-1] {
		for path, isDeleted := range r.changed {
			changed[path] = changed[path] || isDeleted
		}
	}

	for _, path := range slices.Sorted(maps.Keys(changed)) {
		c := Change{Path: path, WasDeleted: changed[path]}
		if err := Below(dir, path, c.describe); err != nil && !c.isMissing(err) {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		all = append(all, c)
	}
	return all, nil
}

// Change is the state of one path, without the content of a file.
type Change struct {
	Path       string
	WasDeleted bool            // meanwhile, with all below it
	Stat       *syscall.Stat_t // nil: it does not exist
	Target     string          // of a symbolic link
	Attributes map[string][]byte
	IsNoCOW    bool
}

// IsFile reports whether the path is a regular file.
func (c *Change) IsFile() bool { return c.Stat != nil && fileType(c.Stat) == unix.S_IFREG }

// isMissing reports whether an error only says that a deleted path does not exist.
func (c *Change) isMissing(err error) bool { return c.Stat == nil && errors.Is(err, fs.ErrNotExist) }

func (c *Change) describe(path string) error {
	var stat syscall.Stat_t
	err := syscall.Lstat(path, &stat)
	if err != nil {
		return err
	}

	c.Stat = &stat
	switch fileType(&stat) {
	case unix.S_IFLNK:
		c.Target, err = os.Readlink(path)
	case unix.S_IFDIR, unix.S_IFREG:
		err = c.readAttributes(path)
	}
	return err
}

func (c *Change) readAttributes(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // only read

	c.Attributes, c.IsNoCOW = map[string][]byte{}, btrfs.IsNoCOW(f)
	return forEachAttribute(f, func(name string, value []byte) error {
		c.Attributes[name] = slices.Clone(value)
		return nil
	})
}

// ApplyChanges makes the changes of a Journal in a copy of its mirror. fill gives some files, which exist, their
// content.
func ApplyChanges(dir string, changes []Change, fill func(files []string) error) error {
	var files []string
	var needs int64
	for _, c := range changes {
		if err := CheckRoom(dir, Usage{}); err != nil {
			return err
		}

		var has int64
		err := Below(dir, c.Path, func(path string) (err error) {
			has, err = c.create(path)
			if err != nil || !c.IsNoCOW {
				return err
			}
			return SetNoCOW(path)
		})
		if err != nil && !c.isMissing(err) {
			return fmt.Errorf("%s: %w", c.Path, err)
		}
		if c.IsFile() {
			files, needs = append(files, c.Path), needs+max(0, usedBytes(c.Stat)-has)
		}
	}

	if err := CheckRoom(dir, Usage{Bytes: needs}); err != nil {
		return err
	}
	if err := fill(files); err != nil {
		return err
	}

	for _, c := range changes { // last, because all the above changes times
		if err := Below(dir, c.Path, c.setMetadata); err != nil && !c.isMissing(err) {
			return fmt.Errorf("%s: %w", c.Path, err)
		}
	}
	return nil
}

// create gives the path its type, and returns the bytes that it has already.
func (c *Change) create(path string) (int64, error) {
	if c.Path == "." {
		return 0, nil
	}

	if c.WasDeleted || c.Stat == nil {
		if err := durable.RemoveTree(path); err != nil || c.Stat == nil {
			return 0, err
		}
	}
	if copied, err := findCopy(path, c.Stat); err != nil || copied != nil {
		return usedBytes(copied), err
	}

	switch fileType(c.Stat) {
	case unix.S_IFDIR:
		return 0, os.Mkdir(path, 0o700)
	case unix.S_IFREG:
		return 0, os.WriteFile(path, nil, 0o600)
	case unix.S_IFLNK:
		return 0, os.Symlink(c.Target, path)
	}
	return 0, copyNode(c.Path, path, c.Stat)
}

func (c *Change) setMetadata(path string) error {
	if c.Stat == nil {
		return nil
	}

	// chmod follows links, and a list could name a path twice.
	var stat syscall.Stat_t
	if err := syscall.Lstat(path, &stat); err != nil || fileType(&stat) != fileType(c.Stat) {
		return errors.Join(err, errGone)
	}
	if err := replaceMetadata(path, c.Stat, nil); err != nil {
		return err
	}

	for name, value := range c.Attributes {
		if err := unix.Lsetxattr(path, name, value, 0); err != nil {
			return fmt.Errorf("extended attribute %s: %w", name, err)
		}
	}
	return nil
}

// usedBytes returns the size of a file without its holes; 0 for nil.
func usedBytes(stat *syscall.Stat_t) int64 {
	if stat == nil {
		return 0
	}
	return min(stat.Size, stat.Blocks*512)
}
