package launch

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// checkEvery is how often awaitEnd also checks the process itself.
const checkEvery = 30 * time.Second

// awaitEnd waits until the process has ended or left is closed. It uses a pidfd, which becomes readable when the
// process ends. It returns false immediately if the kernel does not support that.
func (s State) awaitEnd(left <-chan struct{}) bool {
	handle, err := pidfd(s.PID)
	if err != nil {
		return false
	}
	defer func() { _ = handle.Close() }()
	conn, err := handle.SyscallConn()
	if err != nil {
		return false
	}
	done := make(chan struct{})
	defer close(done)
	go func() {
		select {
		case <-left:
			_ = handle.SetReadDeadline(time.Unix(1, 0)) // ends the Read below
		case <-done:
		}
	}()
	for {
		if err := handle.SetReadDeadline(time.Now().Add(checkEvery)); err != nil {
			return false
		}
		select {
		case <-left:
			return true
		default:
		}
		// Read calls the function first, and then again when the pidfd is readable. So it also detects a process that
		// has already ended.
		switch err := conn.Read(func(uintptr) bool { return !s.Alive() }); {
		case err == nil:
			return true
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return false
		}
	}
}

// pidfd returns the process as a file that becomes readable when the process ends.
func pidfd(pid int) (*os.File, error) {
	process, err := os.FindProcess(pid)
	if err != nil {
		return nil, err
	}
	defer func() { _ = process.Release() }()
	fd := -1
	var dupErr error
	err = process.WithHandle(func(handle uintptr) {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
		fd, dupErr = syscall.Dup(int(handle))
		if dupErr == nil {
			syscall.CloseOnExec(fd)
			dupErr = syscall.SetNonblock(fd, true)
		}
	})
	if err = errors.Join(err, dupErr); err != nil {
		if fd >= 0 {
			_ = syscall.Close(fd)
		}
		return nil, err
	}
	return os.NewFile(uintptr(fd), "pidfd"), nil
}
