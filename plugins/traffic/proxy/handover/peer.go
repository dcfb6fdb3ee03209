package handover

import (
	"errors"
	"os"
	"syscall"
)

// Peer returns the process at the other end of a link. The kernel tells it, so that process need not answer.
func (l *Link) Peer() (*os.Process, error) {
	raw, err := l.c.SyscallConn()
	if err != nil {
		return nil, err
	}

	var credentials *syscall.Ucred
	controlErr := raw.Control(func(fd uintptr) {
		credentials, err = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	})
	if err := errors.Join(err, controlErr); err != nil {
		return nil, err
	}
	if credentials.Pid <= 0 {
		return nil, errors.New("the process is in another namespace")
	}
	return os.FindProcess(int(credentials.Pid))
}
