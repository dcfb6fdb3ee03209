package sandbox

import (
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"syscall"

	"golang.org/x/sys/unix"
)

// dirName matches the directories of sandboxes. Their control groups have the same names.
var dirName = regexp.MustCompile(`^instar-sandbox-[A-Z2-7]{8}$`)

// makeDir creates the directory of a sandbox. It is locked while it is in use.
func makeDir(parent string) (*os.File, error) {
	parent, err := filepath.Abs(parent)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return nil, err
	}
	parent, err = filepath.EvalSymlinks(parent)
	if err != nil {
		return nil, err
	}

	// Sweep must not find it before it is locked.
	turn, err := lockDir(parent, unix.LOCK_EX)
	if err != nil {
		return nil, err
	}
	defer func() { _ = turn.Close() }()

	dir := filepath.Join(parent, "instar-sandbox-"+rand.Text()[:8])
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	return lockDir(dir, unix.LOCK_EX)
}

func lockDir(dir string, how int) (*os.File, error) {
	file, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(file.Fd()), how); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// Sweep removes the sandboxes below a directory that no process uses, as after a power cut.
func Sweep(parent string) error {
	turn, err := lockDir(parent, unix.LOCK_EX)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = turn.Close() }()

	entries, failures := turn.ReadDir(0)
	for _, entry := range entries {
		if !entry.IsDir() || !dirName.MatchString(entry.Name()) {
			continue
		}
		if lock, err := lockDir(filepath.Join(parent, entry.Name()), unix.LOCK_EX|unix.LOCK_NB); err == nil {
			failures = errors.Join(failures, remove(lock.Name()), lock.Close())
		}
	}
	return failures
}

// runCleaner removes a sandbox when its input ends, which a kill of the parent causes, too.
func runCleaner(dir string) error {
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	_, _ = io.Copy(io.Discard, os.Stdin) // an error is an end, too
	return remove(dir)
}

// remove deletes the directory last, because Sweep finds the control groups by its name.
func remove(dir string) error {
	if !dirName.MatchString(filepath.Base(dir)) {
		return errors.New(dir + " is not a sandbox")
	}
	if err := removeGroups(dir); err != nil {
		return err
	}
	return os.RemoveAll(dir)
}
