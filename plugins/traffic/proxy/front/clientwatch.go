package front

import (
	"errors"
	"os"
	"time"
)

// watch detects that the client disconnects while the endpoint has not answered yet, and ends the request then. Data
// that the client sends during that time belongs to the next request: it is buffered, and ends the watch. Only the
// goroutine that serves the connection calls watch.
func (c *conn) watch() {
	if c.watching != nil || c.x.sending.Load() || len(c.in.Spare()) == 0 {
		return
	}
	done, left := make(chan struct{}), make(chan struct{})
	c.watching, c.left, c.gone = done, left, false
	c.setReadBy(time.Time{})
	go func() {
		defer close(done)
		n, err := c.nc.Read(c.in.Spare())
		c.in.Added(n)
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			c.gone = true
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
	gone, c.gone = c.gone, false
	return gone
}
