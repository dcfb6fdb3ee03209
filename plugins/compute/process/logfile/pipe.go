package logfile

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// PipeSize is the capacity of a pipe, if the system allows it.
	PipeSize = 1 << 20
	// PipeSuffix is the suffix of a stream's pipe after the name of its file.
	PipeSuffix = ".pipe"
	// overdue is how long a reader waits for output that is still in a pipe.
	overdue = 5 * time.Second
)

// Path returns the log file of a stream. dir is the instance's directory.
func Path(dir, stream string) string { return filepath.Join(dir, Folder, stream) }

// PipePath returns the pipe of a stream. Instances of earlier versions have none, and write to the file.
func PipePath(dir, stream string) string { return Path(dir, stream) + PipeSuffix }

// MakePipes creates the pipes of an instance if they are missing.
func MakePipes(dir string) error {
	for _, name := range []string{Stdout, Stderr} {
		if err := unix.Mkfifo(PipePath(dir, name), 0o600); err != nil && !errors.Is(err, os.ErrExist) {
			return &os.PathError{Op: "mkfifo", Path: PipePath(dir, name), Err: err}
		}
	}
	return nil
}

// holdPipe opens a pipe, so that its content is kept when the instance and the collector have ended. It returns -1 if
// there is no pipe.
func holdPipe(path string) int {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1
	}
	if os.Geteuid() == 0 { // the system limits the total size of other users' pipes
		_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETPIPE_SZ, PipeSize)
	}
	return fd
}

func (s *stream) releasePipe() {
	if s.pipe >= 0 {
		_ = unix.Close(s.pipe) // nothing was written to it
		s.pipe = -1
	}
}

// waiting returns the number of bytes in the stream's pipe.
func (s *stream) waiting() int64 {
	if s.pipe < 0 {
		return 0
	}
	n, err := unix.IoctlGetInt(s.pipe, unix.TIOCINQ)
	if err != nil {
		return 0
	}
	return int64(n)
}

// expectedSize returns the size that the file will have with the current content of the pipe.
func (s *stream) expectedSize() int64 {
	waiting := s.waiting() // first, because the collector removes data from the pipe after writing it
	return waiting + s.length()
}

// hasUpTo reports whether the file has reached a size, or the pipe is empty.
func (s *stream) hasUpTo(size int64) bool { return s.waiting() == 0 || s.length() >= size }

func (s *stream) length() int64 {
	info, err := os.Stat(s.path)
	if err != nil {
		return 0
	}
	return info.Size()
}

// awaitCollected waits until everything that an instance has written until now is in its files.
func (k *Logs) awaitCollected(ctx context.Context, l *instanceLog) {
	due := make([]int64, len(l.streams))
	k.mu.Lock()
	for n, s := range l.streams {
		due[n] = s.expectedSize()
	}
	k.mu.Unlock()
	hasAll := func() bool {
		k.mu.Lock()
		defer k.mu.Unlock()
		for n, s := range l.streams {
			if !s.hasUpTo(due[n]) {
				return false
			}
		}
		return true
	}
	late := time.After(overdue)
	pause := retry.Backoff{First: settlePause, Most: maxSettle}
	for !hasAll() {
		select {
		case <-time.After(pause.Next()):
		case <-late:
			return
		case <-ctx.Done():
			return
		}
	}
}
