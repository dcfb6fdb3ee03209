package volumedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// The identity of a volume tells its directory from another one at the same path, such as one on a new disk. A copy
// follows only the directory that it came from.
//
// It is the inode and the time of birth, unless the directory has an alias. One that a move has brought has the name of
// that move. One that instar has exchanged without a loss has the identity of its predecessor. If an alias is lost, a
// copy is set aside without need, and no data is lost.

// Identity returns the identity of a directory. The error is fs.ErrNotExist if that is missing.
func (d Dir) Identity(path string) (string, error) {
	file, err := d.aliasFile(path)
	if err != nil {
		return "", err
	}

	alias, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return filepath.Base(file), nil
	}
	return string(alias), err
}

// passIdentity gives the identity of a directory to the one that is about to replace it. If there is none to replace,
// the successor keeps its own.
func (d Dir) passIdentity(path, successor string) {
	if identity, err := d.Identity(path); err == nil {
		d.setIdentity(successor, identity)
	}
}

// setIdentity ignores errors: a service must start although this file cannot be written.
func (d Dir) setIdentity(path, identity string) {
	file, err := d.aliasFile(path)
	if err == nil && os.MkdirAll(filepath.Dir(file), 0o700) == nil {
		_ = durable.WriteFile(file, []byte(identity), 0o600)
	}
}

func (d Dir) aliasFile(path string) (string, error) {
	birth, err := birthOf(path)
	return filepath.Join(string(d)+".created", ".aliases", birth), err
}

// birthOf returns the inode of a directory and the time of its creation. A rename changes neither.
func birthOf(path string) (string, error) {
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil {
		return "", &fs.PathError{Op: "stat", Path: path, Err: err}
	}

	var more unix.Statx_t
	_ = unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &more) // old kernels know no time of birth
	return fmt.Sprintf("%d-%d.%d", stat.Ino, more.Btime.Sec, more.Btime.Nsec), nil
}
