package cloud

import (
	"context"
	"net"
	"net/http"
	"time"
)

// stride is the maximum size of a write to a connection. Each write has the complete patience.
const stride = 64 << 10

// impatient adds the timeout for silent connections to a transport. The SDKs would wait forever.
func impatient(transport *http.Transport, patience time.Duration) {
	dial := transport.DialContext
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &impatientConn{conn, patience}, nil
	}
}

// impatientConn fails when no data moves. A sender does not expect a response at the same time, so each write also
// extends the deadline for reading.
type impatientConn struct {
	net.Conn
	patience time.Duration
}

func (c *impatientConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(c.patience)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

func (c *impatientConn) Write(p []byte) (n int, err error) {
	for {
		if err := c.SetDeadline(time.Now().Add(c.patience)); err != nil {
			return n, err
		}
		wrote, err := c.Conn.Write(p[n:min(len(p), n+stride)])
		n += wrote
		if err != nil || n == len(p) {
			return n, err
		}
	}
}
