package handover

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
)

// The files in the directory.
const (
	lockName   = "lock"
	socketName = "door"
)

// ErrNoProcess means that no process serves the directory.
var ErrNoProcess = errors.New("no process serves the directory")

// ErrLocked means that another process holds the lock.
var ErrLocked = errors.New("another process has the lock of the directory")

// Lock is the lock of a state directory. The process that serves it holds the lock.
type Lock struct{ file *os.File }

// TakeLock takes the lock of dir, without waiting.
func TakeLock(dir string) (*Lock, error) {
	f, err := os.OpenFile(filepath.Join(dir, lockName), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		if errors.Is(err, syscall.EWOULDBLOCK) {
			err = ErrLocked
		}
		return nil, errors.Join(err, f.Close())
	}
	return &Lock{f}, nil
}

// Release releases the lock.
func (l *Lock) Release() error { return l.file.Close() }

// Listener accepts connections of the next process: on a socket in the directory, and on the fallback socket.
type Listener struct {
	ln       *net.UnixListener
	fallback *net.UnixListener // nil: there is none
	lockInfo fs.FileInfo       // the lock file when the listener was opened
	lockPath string            // of the lock file

	conns  chan *net.UnixConn
	closed chan struct{}
	once   sync.Once
}

// Listen opens the sockets of dir. The caller must hold the lock.
func Listen(dir string) (*Listener, error) {
	var door *Listener
	err := withShortPath(dir, func(path string) error {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
		if err != nil {
			return err
		}
		// The socket file is not removed at the end, because it may belong to the next process by then.
		ln.SetUnlinkOnClose(false)
		door = &Listener{
			ln: ln, lockPath: filepath.Join(dir, lockName), conns: make(chan *net.UnixConn), closed: make(chan struct{}),
		}
		return os.Chmod(path, 0o600)
	})
	if err != nil {
		return nil, fmt.Errorf("unix socket %s: %w", filepath.Join(dir, socketName), err)
	}
	door.listenFallback(dir)
	go door.acceptFrom(door.ln, func() bool { return true })
	return door, nil
}

// acceptFrom accepts connections from one socket, while open returns true.
func (d *Listener) acceptFrom(ln *net.UnixListener, open func() bool) {
	for {
		c, err := ln.AcceptUnix()
		if err != nil {
			return // closed
		}
		if !open() {
			_ = c.Close()
			continue
		}
		select {
		case d.conns <- c:
		case <-d.closed:
			_ = c.Close()
			return
		}
	}
}

// Accept waits for a connection of a process of the same user, or of root.
func (d *Listener) Accept() (*Link, error) {
	for {
		var c *net.UnixConn
		select {
		case c = <-d.conns:
		case <-d.closed:
			return nil, net.ErrClosed
		}
		if uid, err := peerUser(c); err == nil && (uid == uint32(os.Geteuid()) || uid == 0) {
			return newLink(c), nil
		}
		_ = c.Close()
	}
}

// Close closes the sockets.
func (d *Listener) Close() error {
	d.once.Do(func() { close(d.closed) })
	if d.fallback != nil {
		_ = d.fallback.Close() // an abstract socket leaves no file
	}
	return d.ln.Close()
}

// Dial connects to the process that serves dir. It returns ErrNoProcess if there is none.
func Dial(dir string) (*Link, error) {
	var link *Link
	err := withShortPath(dir, func(path string) error {
		c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: path, Net: "unix"})
		if err == nil {
			link = newLink(c)
		}
		return err
	})
	if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNoProcess
	}
	return link, err
}

// withShortPath calls do with a path to the socket of dir that fits into a socket address (108 bytes), however long dir
// is. The path leads through an open descriptor of the directory.
func withShortPath(dir string, do func(path string) error) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer func() { _ = d.Close() }() // nothing was read or written
	return do("/proc/self/fd/" + strconv.Itoa(int(d.Fd())) + "/" + socketName)
}

func peerUser(c *net.UnixConn) (uid uint32, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0, err
	}
	cerr := raw.Control(func(fd uintptr) {
		var cred *syscall.Ucred
		cred, err = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
		if err == nil {
			uid = cred.Uid
		}
	})
	return uid, errors.Join(err, cerr)
}
