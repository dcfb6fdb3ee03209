package plane

import (
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// bufferSize is how much is read at a time. It is the largest TLS record.
const bufferSize = 16 << 10

var buffers = sync.Pool{New: func() any { return new([bufferSize]byte) }}

// program is the connection to a proxy or an instance of this node.
type program interface {
	net.Conn
	CloseWrite() error
}

// splice copies one stream between a program of this node and the other relay, until both directions have ended. An
// error resets both sides, so that neither mistakes a broken stream for a complete one. Without an error the wire can
// carry another stream, and splice returns true.
func splice(local program, w *wire) (again bool) {
	var broken atomic.Bool
	fail := func(err error) {
		if err != nil && !broken.Swap(true) {
			reset(local)
			reset(w)
		}
	}

	var group sync.WaitGroup
	group.Go(func() { fail(w.sendFrom(local)) })
	group.Go(func() { fail(w.receiveTo(local)) })
	group.Wait()
	_ = local.Close() // both directions are complete, or were reset
	return !broken.Load()
}

// maxUnacknowledged is how long sent data may stay unacknowledged before the connection is closed. Keep-alive probes
// detect a vanished relay only on idle connections.
const maxUnacknowledged = 2 * time.Minute

// limitUnacknowledged sets TCP_USER_TIMEOUT of a connection between relays.
func limitUnacknowledged(c net.Conn) {
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		return // closed already
	}
	_ = raw.Control(func(fd uintptr) {
		// if it fails, the longer limit of the system applies
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(maxUnacknowledged.Milliseconds()))
	})
}

// reset closes a connection with a TCP reset, so that the other end sees an error and not the end of the data.
func reset(c net.Conn) {
	if w, ok := c.(*wire); ok {
		c = w.Conn
	}
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	if t, ok := c.(interface{ SetLinger(seconds int) error }); ok {
		_ = t.SetLinger(0) // fails only if the connection has ended
	}
	_ = c.Close()
}
