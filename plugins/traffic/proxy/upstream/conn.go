// Package upstream manages the proxy's connections to endpoints. It dials, keeps idle connections for further requests,
// and finds out whether a failed request can have reached the instance, on which a retry depends.
package upstream

import (
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/plugins/traffic/proxy/shortcut"
	"github.com/instarhq/instar/plugins/traffic/proxy/socket"
)

// DialTimeout bounds an attempt to connect to an endpoint. BriefTimeout is used instead if another endpoint can be
// tried next.
const (
	DialTimeout  = 3 * time.Second
	BriefTimeout = 500 * time.Millisecond
)

// bufferSize is enough for the head of a response, and for most small responses.
const bufferSize = 8 << 10

// Socket is a TCP connection, a shortcut to the relay, or a connection to a translator for HTTP/2.
type Socket interface {
	net.Conn
	syscall.Conn
	CloseWrite() error
}

// Conn is one connection to an endpoint.
type Conn struct {
	Socket
	HTTP2    bool // the endpoint gets HTTP/2
	Reader   http1.Reader
	Response http1.Response
	Body     http1.Body
	Reused   bool // it has carried a request before

	endpoint  Socket       // the translator's connection to the endpoint; only with HTTP2
	delivery  atomic.Int32 // of the current request, if a translator has it; see deliveryPending
	raw       syscall.RawConn
	peek      func(fd uintptr)
	peeked    bool // result of peek: the connection is open and has no unread data
	try       func(fd uintptr) bool
	tryBuf    []byte
	tried     int // what try has read
	written   uint64
	mark      uint64 // the value of written at the beginning of the current request
	idleSince time.Time
	idleUntil time.Time // it must not be used for a request after that
	readUntil time.Time // the current read deadline; zero: none
}

// Dial connects to an endpoint.
func Dial(ctx context.Context, address string, timeout time.Duration) (*Conn, error) {
	dialer := net.Dialer{Timeout: timeout}
	nc, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return newConn(socket.New(nc.(*net.TCPConn)))
}

// DialStream is Dial for a connection that carries no requests. Those need TCP, whose state tells what has arrived.
func DialStream(ctx context.Context, address string, timeout time.Duration) (*Conn, error) {
	if conn, err := shortcut.Dial(address); err == nil {
		return newConn(conn)
	}
	return Dial(ctx, address, timeout)
}

func newConn(s Socket) (*Conn, error) {
	raw, err := s.SyscallConn()
	if err != nil {
		_ = s.Close()
		return nil, err
	}
	c := &Conn{Socket: s, raw: raw}
	c.Reader = http1.NewReader(s, make([]byte, bufferSize))
	c.peek, c.try = c.peekSocket, c.readSocket
	return c, nil
}

// LocalFailure reports whether a dial failed because of this machine, which has no free port or file descriptor, and
// not because of the endpoint.
func LocalFailure(err error) bool {
	for _, errno := range []syscall.Errno{
		syscall.EADDRNOTAVAIL, syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM,
	} {
		if errors.Is(err, errno) {
			return true
		}
	}
	return false
}

// Write sends p and counts the bytes that the kernel has accepted.
func (c *Conn) Write(p []byte) (int, error) {
	n, err := c.Socket.Write(p)
	c.written += uint64(n)
	return n, err
}

// Begin marks the beginning of a request, for Undelivered.
func (c *Conn) Begin() {
	c.mark = c.written
	if c.HTTP2 {
		c.delivery.Store(deliveryPending)
	}
}

// Stale reports whether an idle connection is unusable: the endpoint has closed it, or has sent data without a request.
func (c *Conn) Stale() bool {
	if c.Reader.Buffered() > 0 || c.HTTP2 && !isEstablished(c.endpoint) {
		return true
	}
	c.peeked = false
	return c.raw.Control(c.peek) != nil || !c.peeked // Read would fail when the deadline of an earlier answer has passed
}

func (c *Conn) peekSocket(fd uintptr) {
	var b [1]byte
	_, _, err := unix.Recvfrom(int(fd), b[:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
	c.peeked = err == unix.EAGAIN
}

// TryRead reads data that has arrived, without waiting. It returns 0 if there is none. The next Read returns an error
// or the end of the connection.
func (c *Conn) TryRead(p []byte) int {
	c.tryBuf, c.tried = p, 0
	if len(p) == 0 || c.raw.Read(c.try) != nil {
		return 0
	}
	return max(0, c.tried)
}

func (c *Conn) readSocket(fd uintptr) bool {
	c.tried, _ = unix.Read(int(fd), c.tryBuf)
	c.tryBuf = nil
	return true
}

// undeliveredWait is how long Undelivered waits for the acknowledgement or the reset of sent data.
const undeliveredWait = 500 * time.Millisecond

// Undelivered reports, after a read has failed with err before any answer, whether the request has certainly not
// reached the endpoint. This is so if nothing of it was sent, or if the endpoint closed the idle connection before any
// of it arrived. The kernel shows the second case: the endpoint's FIN has arrived (otherwise err is a reset), nothing
// of the request was acknowledged, and the connection was reset afterwards. A reset alone is not sufficient, because
// received data may not be acknowledged yet. In doubt, it returns false.
func (c *Conn) Undelivered(err error) bool {
	if c.written == c.mark || c.HTTP2 && c.preventDelivery() {
		return true
	}
	if !errors.Is(err, io.EOF) {
		return false
	}
	for deadline := time.Now().Add(undeliveredWait); ; {
		info, err := tcpInfo(c.raw)
		// The count includes the SYN.
		if err != nil || info.Bytes_acked > c.mark+1 {
			return false
		}
		if info.State == tcpClose {
			return true
		}
		if time.Now().After(deadline) {
			return false
		}
		<-time.After(2 * time.Millisecond)
	}
}

// minRetransmits is how often the kernel must have retransmitted data before a machine counts as unreachable. A
// reachable machine acknowledges data even if its program hangs. With the shortest timeouts this takes 600 ms.
const minRetransmits = 2

// Unacknowledged reports whether the endpoint's machine is unreachable: nothing of the current request was acknowledged
// although the kernel has retransmitted it.
func (c *Conn) Unacknowledged() bool {
	info, err := tcpInfo(c.raw)
	if err != nil {
		return false
	}
	// The count includes the SYN.
	return c.written > c.mark && info.Bytes_acked <= c.mark+1 && info.Retransmits >= minRetransmits
}

// The kernel's states of a connection.
const (
	tcpEstablished = 1
	tcpClose       = 7 // it was reset
)

func tcpInfo(raw syscall.RawConn) (info *unix.TCPInfo, err error) {
	cerr := raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	return info, errors.Join(cerr, err)
}

// ReadBy makes reads fail after about the given time (at most a second later). Setting a deadline is expensive, so the
// current one is kept if it is close enough.
func (c *Conn) ReadBy(now time.Time, within time.Duration) {
	until := now.Add(within)
	if c.readUntil.IsZero() || c.readUntil.Before(until) || c.readUntil.After(until.Add(time.Second)) {
		c.ReadUntil(until.Add(time.Second))
	}
}

// ReadUntil sets the deadline of reads.
func (c *Conn) ReadUntil(t time.Time) {
	c.readUntil = t
	_ = c.SetReadDeadline(t)
}

// ReadAlways removes the deadline of reads.
func (c *Conn) ReadAlways() {
	if !c.readUntil.IsZero() {
		c.ReadUntil(time.Time{})
	}
}
