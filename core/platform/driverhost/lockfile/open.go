package lockfile

import (
	"errors"
	"os"
	"syscall"
)

// OpenToLock opens a file for flock. On a read-only file system it opens the file only for reading, so that instances
// can still be stopped. Otherwise it opens it for writing, which NFS requires for an exclusive lock.
func OpenToLock(path string, create bool) (*os.File, error) {
	flags := os.O_RDWR
	if create {
		flags |= os.O_CREATE
	}
	file, err := os.OpenFile(path, flags, 0o600)
	if errors.Is(err, syscall.EROFS) {
		if readable, err := os.Open(path); err == nil {
			return readable, nil
		}
	}
	return file, err
}
