package bill

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/instarhq/instar/sdk/scan"
)

// runtime are the paths that syft skips silently, because it expects only devices and locks there.
var runtime = []string{"/dev", "/run", "/sys", "/proc", "/var/run", "/var/lock"}

func isRuntime(path string) bool {
	return slices.ContainsFunc(runtime, func(place string) bool {
		return path == place || strings.HasPrefix(path, place+"/")
	})
}

// outsideRuntime returns a path at which syft can read an artifact, and a function that removes the copy, if it made
// one. It copies a directory below runtime. For archives, it makes sure that temporary files are outside of runtime.
func outsideRuntime(kind scan.Kind, path string) (readable string, done func(), err error) {
	done = func() {}
	if at, err := filepath.EvalSymlinks(os.TempDir()); err == nil && isRuntime(at) {
		if err := os.Setenv("TMPDIR", "/var/tmp"); err != nil {
			return "", done, err
		}
	}
	path, err = filepath.Abs(path)
	if err != nil {
		return "", done, err
	}
	at, err := filepath.EvalSymlinks(path)
	if err != nil || !isDirectory(kind) || !isRuntime(at) {
		return path, done, err
	}

	removeAbandonedCopies()
	copied, done, err := createCopyFolder()
	if err != nil {
		return "", nil, err
	}
	if err := os.CopyFS(copied, os.DirFS(at)); err != nil {
		done()
		return "", nil, fmt.Errorf("copy %s to a readable path: %w", path, err)
	}
	return copied, done, nil
}

const copyPrefix = "instar-scanner-copy-"

// createCopyFolder returns a temporary folder that is locked until it is removed, or this process ends.
func createCopyFolder() (path string, remove func(), err error) {
	path, err = os.MkdirTemp("", copyPrefix)
	if err != nil {
		return "", nil, err
	}
	dir, err := lockFolder(path)
	if err != nil {
		return "", nil, errors.Join(err, os.Remove(path))
	}
	return path, func() { _ = errors.Join(os.RemoveAll(path), dir.Close()) }, nil // the next scan tries again
}

// removeAbandonedCopies removes the copies of scanners that were killed.
func removeAbandonedCopies() {
	paths, _ := filepath.Glob(filepath.Join(os.TempDir(), copyPrefix+"[0-9]*")) // then nothing is removed
	for _, path := range paths {
		if entries, _ := os.ReadDir(path); len(entries) == 0 { // its scanner may be about to lock it
			continue
		}
		if dir, err := lockFolder(path); err == nil {
			_ = errors.Join(os.RemoveAll(path), dir.Close()) // it may be another user's
		}
	}
}

func lockFolder(path string) (*os.File, error) {
	dir, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}
