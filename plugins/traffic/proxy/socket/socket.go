// Package socket reads and writes TCP connections with less CPU time than package net.
//
// Go prepares for every read and write to block. If one takes 20 µs, as a write to a local program often does, it wakes
// another thread to take over the goroutines. But these sockets never block, so the scheduler need not know the calls.
package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxCall limits the bytes of one system call, because the garbage collector cannot interrupt it.
const maxCall = 128 << 10

// Conn is a TCP connection. Deadlines, Close and concurrent calls work as with net.TCPConn.
type Conn struct {
	*net.TCPConn
	calls calls
}

// calls reads and writes one socket.
type calls struct {
	conn    net.Conn
	raw     syscall.RawConn
	in, out transfer
}

// transfer is the Read or Write in progress. It is a part of Conn, so that neither allocates.
type transfer struct {
	mu    sync.Mutex
	try   func(fd uintptr) (done bool)
	data  []byte
	n     int
	errno syscall.Errno
}

// New wraps a connection, which can still be used directly.
func New(tcp *net.TCPConn) *Conn {
	raw, _ := tcp.SyscallConn() // fails only for nil
	c := &Conn{TCPConn: tcp}
	c.calls.init(tcp, raw)
	return c
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) { return c.calls.read(p) }

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) { return c.calls.write(p) }

func (c *calls) init(conn net.Conn, raw syscall.RawConn) {
	c.conn, c.raw = conn, raw
	c.in.try, c.out.try = c.in.receive, c.out.send
}

func (c *calls) read(p []byte) (int, error) {
	if len(p) == 0 {
		return c.conn.Read(p)
	}

	n, err := c.in.run(c.raw.Read, p)
	if err != nil {
		return n, c.describe("read", err)
	}
	if n == 0 {
		return 0, io.EOF
	}
	return n, nil
}

func (c *calls) write(p []byte) (int, error) {
	n, err := c.out.run(c.raw.Write, p)
	if err != nil {
		return n, c.describe("write", err)
	}
	return n, nil
}

// describe returns the error that package net would return.
func (c *calls) describe(op string, err error) error {
	if waiting, ok := errors.AsType[*net.OpError](err); ok {
		err = waiting.Err
	} else {
		err = os.NewSyscallError(op, err)
	}
	local := c.conn.LocalAddr()
	return &net.OpError{Op: op, Net: local.Network(), Source: local, Addr: c.conn.RemoteAddr(), Err: err}
}

// run transfers p. poll calls its argument whenever the socket is ready, until that returns true.
func (t *transfer) run(poll func(func(fd uintptr) bool) error, p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.data, t.n, t.errno = p, 0, 0
	err := poll(t.try)
	t.data = nil
	if err == nil && t.errno != 0 {
		return t.n, t.errno
	}
	return t.n, err
}

func (t *transfer) receive(fd uintptr) (done bool) {
	t.n, t.errno = call(unix.SYS_RECVFROM, fd, t.data, unix.MSG_DONTWAIT)
	return t.errno != unix.EAGAIN
}

func (t *transfer) send(fd uintptr) (done bool) {
	for t.n < len(t.data) {
		var n int
		n, t.errno = call(unix.SYS_SENDTO, fd, t.data[t.n:], unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
		if t.errno != 0 {
			return t.errno != unix.EAGAIN
		}
		t.n += n
	}
	return true
}

// call calls recvfrom or sendto. p must not be empty.
func call(number, fd uintptr, p []byte, flags uintptr) (int, syscall.Errno) {
	wakeMonitor()

	size := uintptr(min(len(p), maxCall))
	for {
		n, _, errno := syscall.RawSyscall6(number, fd, uintptr(unsafe.Pointer(&p[0])), size, flags, 0, 0)
		if errno == 0 {
			return int(n), 0
		}
		if errno != unix.EINTR {
			return 0, errno
		}
	}
}

// timeSlice is how long Go lets a goroutine run while others wait.
const timeSlice = 10 * time.Millisecond

var (
	started  = time.Now()
	nextWake atomic.Int64 // in nanoseconds since started
)

// wakeMonitor makes an ordinary system call once in a time slice. Go's thread that preempts goroutines sleeps from an
// idle moment until such a call. Without it, connections that always have data could starve the others.
func wakeMonitor() {
	if now := time.Since(started); int64(now) >= nextWake.Load() {
		nextWake.Store(int64(now + timeSlice))
		_, _, _ = syscall.Syscall(unix.SYS_GETPID, 0, 0, 0) // cannot fail
	}
}
