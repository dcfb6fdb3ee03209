package restic

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// shortTarget is a directory in the one that restic gets as call.passed.
const shortTarget = "/dev/fd/3/_"

// MaxRestoredPath is the length of the longest path in a snapshot that Restore can write. restic gives whole paths to
// the kernel, which takes 4,095 bytes.
const MaxRestoredPath = 4095 - len(shortTarget+"/")

// Restore writes a snapshot into an empty directory. After an error, files there can have wrong content. sparse needs
// CanRestoreSparse.
func (r *Repository) Restore(ctx context.Context, id, target string, sparse bool) error {
	isTooLong := false
	c := call{args: restoreArgs(id, target, sparse), onMessage: func(line []byte) {
		isTooLong = isTooLong || bytes.Contains(line, []byte(syscall.ENAMETOOLONG.Error()))
	}}

	// The restic of a drill has another /proc, where such a path would lead to the files of another process.
	if strings.HasPrefix(target, "/proc/") {
		parent, err := os.Open(filepath.Dir(target))
		if err != nil {
			return err
		}
		defer func() { _ = parent.Close() }() // only read
		c.args, c.passed = restoreArgs(id, "/proc/self/fd/3/"+filepath.Base(target), sparse), []*os.File{parent}
	}

	err := r.run(ctx, c)
	if isTooLong {
		return r.restoreLongPaths(ctx, id, target, sparse)
	}
	return err
}

func restoreArgs(id, target string, sparse bool) []string {
	args := []string{"restore", "--no-lock", "--target", target}
	if sparse {
		args = append(args, "--sparse")
	}
	return append(args, "--", id)
}

// restoreLongPaths repeats a restore with a shorter name for its target.
func (r *Repository) restoreLongPaths(ctx context.Context, id, target string, sparse bool) error {
	dir, err := os.Open(target)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // only passed on

	if err := forEachEntry(target, durable.RemoveTree); err != nil {
		return err
	}
	if err := r.run(ctx, call{args: restoreArgs(id, shortTarget, sparse), passed: []*os.File{dir}}); err != nil {
		return err
	}

	inner := filepath.Join(target, filepath.Base(shortTarget))
	moveUp := func(path string) error { return os.Rename(path, filepath.Join(target, filepath.Base(path))) }
	if err := forEachEntry(inner, moveUp); err != nil {
		return err
	}
	return os.Remove(inner)
}

func forEachEntry(dir string, do func(path string) error) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, do(filepath.Join(dir, e.Name())))
	}
	return err
}
