package artifact

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// digests has the result of digestTree.
type digests struct {
	quick string // of the metadata
	full  string // of names, modes, contents and targets
	bytes int64
}

// seen has the digests of a changed tree.
type seen struct{ quick, full string }

// Missing is the Sum of a missing tree.
const Missing = "missing"

// Sum returns the digest of a tree's current content. It reads the files only if their metadata has changed.
func (s *Store) Sum(name string) (string, error) {
	dir := s.path("trees", name)
	d, err := digestTree(dir, nil)
	if errors.Is(err, fs.ErrNotExist) {
		return Missing, nil
	}
	if err != nil {
		return "", err
	}
	if m, err := s.readManifest(name); err == nil && m.Quick == d.quick {
		return m.Sum, nil
	}
	s.mu.Lock()
	known := s.checked[name]
	s.mu.Unlock()
	if known.quick == d.quick {
		return known.full, nil
	}
	d, err = digestTree(dir, func(file string) (string, error) { return fileSum(filepath.Join(dir, file)) })
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return Missing, nil
		}
		return "", err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checked[name] = seen{quick: d.quick, full: d.full}
	return d.full, nil
}

// digestTree computes the digests of a tree. contents returns the digest of a file. If it is nil, only quick and bytes
// are set.
func digestTree(dir string, contents func(name string) (string, error)) (digests, error) {
	quick, full := sha256.New(), sha256.New()
	var bytes int64
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		writeEntry(quick, name, info)
		if info.Mode().IsRegular() {
			bytes += info.Size()
		}
		if contents == nil {
			return nil
		}
		what := ""
		switch {
		case info.Mode().IsRegular():
			what, err = contents(name)
		case info.Mode()&fs.ModeSymlink != 0:
			what, err = os.Readlink(path)
		}
		fmt.Fprintf(full, "%q %s %q\n", name, info.Mode(), what)
		return err
	})
	if err != nil {
		return digests{}, err
	}
	return digests{quick: fmt.Sprintf("%x", quick.Sum(nil)), full: fmt.Sprintf("%x", full.Sum(nil)), bytes: bytes}, nil
}

func writeEntry(h hash.Hash, name string, info fs.FileInfo) {
	st := info.Sys().(*syscall.Stat_t)
	size := st.Size
	if info.IsDir() {
		size = 0 // file systems define it differently
	}
	changed := st.Ctim
	if info.Mode().IsRegular() {
		changed = syscall.Timespec{} // changes with every instance that links to the file
	}
	fmt.Fprintf(h, "%q %o %d %d %d %d.%d %d.%d\n", name, st.Mode, st.Uid, size, st.Ino,
		st.Mtim.Sec, st.Mtim.Nsec, changed.Sec, changed.Nsec)
}

func fileSum(path string) (string, error) {
	in, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = in.Close() }()
	sum := newSum()
	if _, err := io.Copy(sum, in); err != nil {
		return "", err
	}
	return sum.digest(), nil
}
