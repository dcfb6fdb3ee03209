package handover

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
)

// The fallback socket is in the kernel's abstract namespace, and named after the path of the state directory. If the
// directory was deleted, a new process can still find the running one there, and take over its listeners and routes.
// The running process accepts connections there only if its directory was really deleted: a container may have another
// directory at the same path.
//
// Another program can take the name first; then there is no fallback socket. Both sides accept only processes of the
// same user, or of root.

func fallbackName(dir string) string {
	sum := sha256.Sum256([]byte(filepath.Clean(dir)))
	return "@instar-proxy-" + hex.EncodeToString(sum[:12])
}

func (d *Listener) listenFallback(dir string) {
	held, err := os.Stat(d.lockPath)
	if err != nil {
		return // without the lock file, isDirLost could not work
	}
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: fallbackName(dir), Net: "unix"})
	if err != nil {
		return // a process that is just ending has it, or another program
	}
	d.lockInfo, d.fallback = held, ln
	go d.acceptFrom(ln, d.isDirLost)
}

// isDirLost reports whether the directory in which the listener was opened has been deleted or replaced.
func (d *Listener) isDirLost() bool {
	now, err := os.Stat(d.lockPath)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return !os.SameFile(now, d.lockInfo)
}

// DialLost connects to the running process of a state directory that was deleted and is empty now. It returns
// ErrNoProcess if there is none.
func DialLost(dir string) (*Link, error) {
	if _, err := os.Lstat(filepath.Join(dir, lockName)); !errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNoProcess // it was not lost
	}
	c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: fallbackName(dir), Net: "unix"})
	if err != nil {
		return nil, ErrNoProcess
	}
	if uid, err := peerUser(c); err != nil || (uid != uint32(os.Geteuid()) && uid != 0) {
		_ = c.Close() // a process of another user
		return nil, ErrNoProcess
	}
	return newLink(c), nil
}
