package driverhost

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/launch"
)

// makePrivate creates a directory that only this user can read, or checks an existing one.
func makePrivate(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); !info.IsDir() || (ok && int(stat.Uid) != os.Geteuid()) {
		return fmt.Errorf("%s is not a directory of this user", dir)
	}
	if info.Mode().Perm() != 0o700 {
		return os.Chmod(dir, 0o700)
	}
	return nil
}

// acquireGuard locks a state directory for one Host. The kernel releases the lock when the process ends.
func acquireGuard(dir string) (*os.File, error) {
	path := filepath.Join(dir, "guard")
	file, err := lockfile.OpenToLock(path, true)
	if err != nil {
		return nil, fmt.Errorf("guard of the drivers: %w", err)
	}
	err = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if err == nil {
		return file, nil
	}
	_ = file.Close() // the error of the lock is more important
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, core.Errorf(core.CodeConflict, "another instard supervises the drivers in %s", dir).
			WithHint("stop it, or use another data directory")
	}
	return nil, fmt.Errorf("guard of the drivers: %s: %w", path, err)
}

// socketDir returns the directory for sockets. It is in the state directory. If that would make the addresses too long
// for the kernel, it is a private temporary directory, whose path is stored.
func socketDir(state string) (string, error) {
	dir := filepath.Join(state, "s")
	if launch.SocketDirFits(dir) {
		return dir, makePrivate(dir)
	}
	note := filepath.Join(state, "sockets")
	if data, err := os.ReadFile(note); err == nil {
		dir := strings.TrimSpace(string(data))
		if err := makePrivate(dir); err == nil {
			return dir, nil
		}
	}
	// XDG_RUNTIME_DIR is short and private, and not cleaned automatically. /tmp is the alternative.
	var failures []error
	for _, base := range []string{os.Getenv("XDG_RUNTIME_DIR"), os.TempDir(), "/tmp"} {
		if base == "" || !launch.SocketDirFits(filepath.Join(base, "instar-4294967295")) {
			continue
		}
		dir, err := os.MkdirTemp(base, "instar-")
		if err == nil {
			err = durable.WriteFile(note, []byte(dir+"\n"), 0o600)
		}
		if err == nil {
			return dir, nil
		}
		failures = append(failures, err)
	}
	return "", fmt.Errorf("directory for the sockets of drivers, as %s is too long for them: %w",
		dir, errors.Join(failures...))
}
