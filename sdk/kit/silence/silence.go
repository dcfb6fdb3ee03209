// Package silence ends the wait for a server that has stopped answering.
//
// Its limits count only the time in which the caller waits and no data moves. So they cut neither a slow transfer nor a
// caller that is busy with what it has read.
package silence

import (
	"fmt"
	"net"
	"time"
)

const (
	// Limit is how long a server may be silent.
	Limit = time.Minute
	// ShortLimit replaces Limit where a user waits for the result, or where later work queues behind the request.
	ShortLimit = 30 * time.Second
)

// Error says that a server has been silent for too long. It is a net.Error.
type Error struct {
	Peer        string // a host, with or without a port
	Limit       time.Duration
	HasAnswered bool // it has stopped in the middle of its answer
}

// Error implements error.
func (e *Error) Error() string {
	if e.HasAnswered {
		return fmt.Sprintf("%s has stopped in the middle of its answer: no data for %s", e.Peer, e.Limit)
	}
	return fmt.Sprintf("no answer within %s from %s", e.Limit, e.Peer)
}

// Timeout implements net.Error.
func (*Error) Timeout() bool { return true }

// Temporary implements net.Error.
func (*Error) Temporary() bool { return true }

// maxWrite is how many bytes a connection must take within the limit.
const maxWrite = 64 << 10

// Conn returns a connection whose reads and writes fail with a timeout if no data moves within the limit. It replaces
// the deadlines of conn, so close it to end a call early.
func Conn(conn net.Conn, limit time.Duration) net.Conn { return &limitedConn{conn, limit} }

type limitedConn struct {
	net.Conn
	limit time.Duration
}

func (c *limitedConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(c.limit)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

// Write also extends the deadline of a pending read, because a server does not answer before it has the request.
func (c *limitedConn) Write(p []byte) (n int, err error) {
	for {
		if err := c.SetDeadline(time.Now().Add(c.limit)); err != nil {
			return n, err
		}

		written, err := c.Conn.Write(p[n:min(len(p), n+maxWrite)])
		n += written
		if err != nil || n == len(p) {
			return n, err
		}
	}
}
