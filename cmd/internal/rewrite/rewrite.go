// Package rewrite replaces the content of a file that a person maintains. The replacement is atomic, and the same users
// have access afterwards.
package rewrite

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// File replaces the content of a file. It keeps a symbolic link, the owner, the group and the mode, and on Linux the
// ACL and the SELinux label. A file that does not exist is created with newMode.
func File(path string, content []byte, newMode fs.FileMode) error {
	resolved, err := filepath.EvalSymlinks(path)
	if errors.Is(err, fs.ErrNotExist) {
		return durable.WriteFile(path, content, newMode)
	}
	if err != nil {
		return err
	}

	next, err := os.CreateTemp(filepath.Dir(resolved), ".write-*")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(next.Name()) }() // fails after the rename

	if err := errors.Join(fill(next, content, resolved), next.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return durable.Rename(next.Name(), resolved)
}

// fill gives a new file its content, and the access of the old one.
func fill(next *os.File, content []byte, old string) error {
	info, err := os.Stat(old)
	if err != nil {
		return err
	}
	if _, err := next.Write(content); err != nil {
		return err
	}

	if err := copyOwner(next, info); err != nil {
		return err
	}

	// With an ACL, the bits of the group are its mask. Without the ACL they would be the rights of the group, so it
	// comes first.
	if err := copyAttributes(next, old); err != nil {
		return err
	}
	if err := next.Chmod(info.Mode()); err != nil {
		return err
	}
	return next.Sync()
}

// copyOwner keeps as much as the caller may. Only root can give a file away, but others edit shared directories, too.
func copyOwner(next *os.File, old fs.FileInfo) error {
	stat, isKnown := old.Sys().(*syscall.Stat_t)
	if !isKnown {
		return nil
	}

	err := next.Chown(int(stat.Uid), int(stat.Gid))
	if err != nil && os.Geteuid() != 0 {
		_ = next.Chown(-1, int(stat.Gid)) // works for a member of the group
		return nil
	}
	return err
}
