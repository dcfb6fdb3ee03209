package filter

import (
	"context"
	"crypto/rand"
	"net"
	"sync"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
)

// The server of forward_auth may be behind a route of this proxy. That route must pass on the X-Forwarded- headers of a
// question, which it removes from other requests. The mark alone is no proof, because every such server learns it.

var (
	ownMark        = rand.Text()
	ownConnections sync.Map // the local address of each *authConn; those to different servers may have the same
)

// IsOwnQuestion reports whether this process has sent a request for forward_auth. peer is its remote address.
func IsOwnQuestion(r *http1.Request, peer string) bool {
	if valueOf(r.Fields, authMark) != ownMark {
		return false
	}
	for _, local := range ownConnections.Range {
		if local == peer {
			return true
		}
	}
	return false
}

// authConn is a connection to a server of forward_auth.
type authConn struct{ net.Conn }

func dialServer(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: authTimeout}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}

	own := &authConn{conn}
	ownConnections.Store(own, conn.LocalAddr().String())
	return own, nil
}

// Close implements net.Conn.
func (c *authConn) Close() error {
	ownConnections.Delete(c)
	return c.Conn.Close()
}
