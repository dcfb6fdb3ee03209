package socket

import "net"

// Unix is like Conn, for a Unix socket.
type Unix struct {
	*net.UnixConn
	calls calls
}

// NewUnix wraps a connection, which can still be used directly.
func NewUnix(conn *net.UnixConn) *Unix {
	raw, _ := conn.SyscallConn() // fails only for nil
	c := &Unix{UnixConn: conn}
	c.calls.init(conn, raw)
	return c
}

// Read implements net.Conn.
func (c *Unix) Read(p []byte) (int, error) { return c.calls.read(p) }

// Write implements net.Conn.
func (c *Unix) Write(p []byte) (int, error) { return c.calls.write(p) }
