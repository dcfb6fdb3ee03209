// Package logfile limits the log of a driver. The driver, its children and its predecessor may all have the file open
// for appending, so it is copied and truncated, and never renamed.
package logfile

import (
	"errors"
	"io"
	"os"
	"syscall"
)

// MaxBytes is the limit of a log, and of the one before it.
const MaxBytes = 10 << 20

// Rotate empties a file that has more than limit bytes, and keeps the last ones in PATH.1. It loses what others write
// during the copy.
func Rotate(path string, limit int64) error {
	info, err := os.Stat(path)
	if err != nil || info.Size() <= limit {
		return err
	}

	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // nothing is buffered

	// The driver and the daemon both rotate. Neither waits for the other.
	if errors.Is(syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		return nil
	}
	info, err = file.Stat()
	if err != nil || info.Size() <= limit {
		return err
	}

	// On a full disk the copy fails, and the log must shrink all the more.
	return errors.Join(write(path+".1", io.NewSectionReader(file, info.Size()-limit, limit)), file.Truncate(0))
}

func write(path string, content io.Reader) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, content)
	return errors.Join(err, file.Close())
}
