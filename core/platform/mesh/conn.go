package mesh

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"sync"
)

// The protocols between nodes, by their ALPN names.
const (
	Raft    = "instar-raft/1"
	Propose = "instar-propose/1"
	RPC     = "instar-rpc/1"
	Volume  = "instar-volume/1"
	Join    = "instar-join/1"

	detour = "instar-detour/1" // carries one of the others to a third member
)

// Peer is the other end of a connection.
type Peer struct {
	Node        string            // its name; empty for a machine that is not a member yet
	Certificate *x509.Certificate // nil: it sent none
}

type peerKey struct{}

func withPeer(ctx context.Context, p Peer) context.Context {
	return context.WithValue(ctx, peerKey{}, p)
}

// PeerOf returns the sender of the request that has the context ctx.
func PeerOf(ctx context.Context) (Peer, bool) {
	p, ok := ctx.Value(peerKey{}).(Peer)
	return p, ok
}

// Conn is a connection with a known peer. It is a net.Conn.
type Conn struct {
	*tls.Conn
	Peer Peer

	mesh     *Mesh
	state    tls.ConnectionState
	incoming bool
	path     path // of an outgoing connection
	once     sync.Once
}

// usage is the key usage that the peer's certificate must have.
func (c *Conn) usage() x509.ExtKeyUsage {
	if c.incoming {
		return x509.ExtKeyUsageClientAuth
	}
	return x509.ExtKeyUsageServerAuth
}

// Close ends the connection.
func (c *Conn) Close() error {
	c.untrack()
	return c.Conn.Close()
}

// closeNow closes the socket without TLS's closing message, which could block on a peer that does not read.
func (c *Conn) closeNow() {
	c.untrack()
	_ = c.NetConn().Close() // the user of the connection gets the error
}

// abort is closeNow, and also drops the data that was not sent yet.
func (c *Conn) abort() {
	discardOnClose(socketOf(c))
	c.closeNow()
}

// closeUnused ends a connection that has only tested a path. A reset could overtake the end of the handshake, and the
// peer would warn of it.
func (c *Conn) closeUnused() {
	if tcp, ok := socketOf(c).(*net.TCPConn); ok {
		_ = tcp.SetLinger(-1) // fails only on a closed connection
	}
	c.closeNow()
}

// socketOf returns the connection below all layers of TLS.
func socketOf(c net.Conn) net.Conn {
	for {
		layer, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			return c
		}
		c = layer.NetConn()
	}
}

// track counts a connection, and has Recheck verify it; the lock is held.
func (m *Mesh) track(c *Conn) {
	m.conns[c] = struct{}{}
	if c.incoming {
		m.perPeer[c.Peer.Node]++
	}
}

func (c *Conn) untrack() {
	c.once.Do(func() {
		m := c.mesh
		m.mu.Lock()
		defer m.mu.Unlock()
		if _, tracked := m.conns[c]; !tracked {
			return
		}
		delete(m.conns, c)
		if !c.incoming {
			return
		}
		m.perPeer[c.Peer.Node]--
		if m.perPeer[c.Peer.Node] == 0 {
			delete(m.perPeer, c.Peer.Node)
		}
	})
}
