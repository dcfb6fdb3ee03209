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

// Release unlocks and closes a file. Closing alone is not enough: a child that another goroutine is starting shares the
// lock until it has loaded its program.
func Release(file *os.File) error {
	_ = syscall.Flock(int(file.Fd()), syscall.LOCK_UN) // fails only if the file is closed, which Close reports
	return file.Close()
}
