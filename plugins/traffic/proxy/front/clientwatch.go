package front

import (
	"cmp"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// watch detects that the client disconnects while the endpoint has not answered yet, and ends the request then. Data
// that the client sends during that time belongs to the next request: it is buffered, and ends the watch. Only the
// goroutine that serves the connection calls watch.
func (c *conn) watch() {
	if c.watching != nil || c.x.sending.Load() || len(c.in.Spare()) == 0 {
		return
	}
	done, left := make(chan struct{}), make(chan struct{})
	c.watching, c.left, c.goneAt = done, left, time.Time{}
	closedAt := c.client.closedAt()
	c.setReadBy(time.Time{})
	go func() {
		defer close(done)
		n, err := c.nc.Read(c.in.Spare())
		c.in.Added(n)
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			c.goneAt = cmp.Or(closedAt, time.Now())
			close(left)
			c.x.closeUpstream()
		}
	}()
}

// watchHeld is the watch for a request that is held; see route.Ask.
func (c *conn) watchHeld() <-chan struct{} {
	c.watch()
	return c.left
}

// unwatch ends the watch and reports whether the client has disconnected.
func (c *conn) unwatch() (gone bool) {
	if c.watching != nil {
		_ = c.nc.SetReadDeadline(time.Unix(1, 0))
		<-c.watching
		c.watching, c.left = nil, nil
		c.setReadBy(time.Time{})
	}
	if c.goneAt.IsZero() {
		return false
	}

	c.x.noteClientLeft(c.goneAt)
	c.goneAt = time.Time{}
	return true
}

// closedAt returns when the client has closed its side; zero: it has not. A watch begins only after a second or two, so
// only the kernel knows whether the client has left at once.
func (c *client) closedAt() time.Time {
	raw, err := c.SyscallConn()
	if err != nil {
		return time.Time{}
	}

	var at time.Time
	_ = raw.Control(func(fd uintptr) { // fails only if the proxy has closed the connection
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil && info.State != unix.BPF_TCP_ESTABLISHED {
			at = time.Now().Add(-time.Duration(info.Last_ack_recv) * time.Millisecond)
		}
	})
	return at
}
