package git

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"slices"
)

// ErrConflict means that both sides of a Merge have changed a file.
var ErrConflict = errors.New("was changed on both sides")

// Merge has the files that merging two commits would give. It merges whole files, not lines, and does not follow
// renames.
type Merge struct {
	Base, Ours, Theirs *Commit // Base is the common ancestor

	conflict error
}

// Err returns the error of a failed fetch of files, or ErrConflict if a file with a conflict was read.
func (m *Merge) Err() error { return cmp.Or(m.Base.Err(), m.Ours.Err(), m.Theirs.Err(), m.conflict) }

// version is the result of reading a file in one commit.
type version struct {
	data []byte
	err  error
}

func readVersion(c *Commit, name string) version {
	data, err := c.ReadFile(name)
	return version{data, err}
}

func (v version) equals(other version) bool {
	return (v.err == nil) == (other.err == nil) && bytes.Equal(v.data, other.data)
}

// ReadFile returns a file from the side that has changed it.
func (m *Merge) ReadFile(name string) ([]byte, error) {
	switch base, ours, theirs := readVersion(m.Base, name), readVersion(m.Ours, name), readVersion(m.Theirs, name); {
	case ours.equals(base):
		return theirs.data, theirs.err
	case theirs.equals(base), theirs.equals(ours):
		return ours.data, ours.err
	}
	m.conflict = ErrConflict
	return nil, ErrConflict
}

// ListFiles returns the sorted names of the files in a directory, without those that a side has deleted.
func (m *Merge) ListFiles(dir string) ([]string, error) { return m.list(dir, (*Commit).ListFiles) }

// List is ListFiles with the directories and the submodules.
func (m *Merge) List(dir string) ([]string, error) { return m.list(dir, (*Commit).List) }

// Mode returns the mode of a file from the side that has changed it.
func (m *Merge) Mode(name string) (fs.FileMode, error) {
	base, baseErr := m.Base.Mode(name)
	ours, oursErr := m.Ours.Mode(name)
	if ours == base && (oursErr == nil) == (baseErr == nil) {
		return m.Theirs.Mode(name)
	}
	return ours, oursErr
}

func (m *Merge) list(dir string, listOne func(*Commit, string) ([]string, error)) ([]string, error) {
	var lists [3][]string
	for i, c := range []*Commit{m.Base, m.Ours, m.Theirs} {
		var err error
		lists[i], err = listOne(c, dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	has := func(names []string, name string) bool { _, found := slices.BinarySearch(names, name); return found }
	base, ours, theirs := lists[0], lists[1], lists[2]
	names := slices.Compact(slices.Sorted(slices.Values(slices.Concat(ours, theirs))))
	return slices.DeleteFunc(names, func(name string) bool {
		return has(base, name) && has(ours, name) != has(theirs, name)
	}), nil
}
