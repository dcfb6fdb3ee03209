package mesh

import (
	"context"
	"crypto/tls"
	"errors"
	"net"

	"github.com/instarhq/instar/core"
)

// Dial connects to a node for a protocol. The caller closes the connection. The mesh closes it when the peer's
// certificate is revoked, and at Close.
func (m *Mesh) Dial(ctx context.Context, node, protocol string) (*Conn, error) {
	address, known := m.cfg.Resolve(node)
	if !known {
		return nil, core.Errorf(core.CodeUnavailable, "the address of node %q is not known here", node).
			WithObject(core.KindMember, node)
	}
	return m.DialAddress(ctx, address, node, protocol)
}

// DialAddress is Dial for a node at a given address. An empty name accepts any member.
func (m *Mesh) DialAddress(ctx context.Context, address, node, protocol string) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.Limits.Handshake)
	defer cancel()
	stop := context.AfterFunc(m.ctx, cancel)
	defer stop()
	raw, err := m.connect(ctx, &net.Dialer{}, address)
	if err != nil {
		return nil, errUnreachable(node, address, err)
	}
	c, err := m.clientHandshake(ctx, raw, node, protocol)
	if err != nil {
		_ = raw.Close()
		return nil, errUnreachable(node, address, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		_ = raw.Close()
		return nil, errUnreachable(node, address, net.ErrClosed)
	}
	m.track(c)
	return c, nil
}

// clientHandshake verifies that the other end is the node that the caller means, and speaks the protocol.
func (m *Mesh) clientHandshake(ctx context.Context, raw net.Conn, node, protocol string) (*Conn, error) {
	detectDeadPeer(raw)
	allowBusyPeer(raw, protocol)
	if protocol == RPC || protocol == Propose {
		discardOnClose(raw)
	}
	conn := tls.Client(raw, m.cfg.Credentials.Client(node, protocol))
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	state := conn.ConnectionState()
	if state.NegotiatedProtocol != protocol {
		return nil, core.Errorf(core.CodeUnsupported, "it does not speak %s", protocol)
	}
	c := &Conn{Conn: conn, mesh: m, state: state}
	peer, err := m.cfg.Credentials.VerifyPeer(state, c.usage())
	if err != nil {
		return nil, err
	}
	c.Peer = Peer{Node: peer.Node, Certificate: state.PeerCertificates[0]}
	if node != "" && peer.Node != node {
		return nil, core.Errorf(core.CodeDenied, "node %q answers at this address", peer.Node).
			WithHint("two nodes may have the same address: see instar cluster status")
	}
	return c, nil
}

// discardOnClose has the kernel drop unsent data when the connection is closed. It would otherwise deliver it seconds
// after a broken link works again, and the peer would execute a request that the client gave up long before.
func discardOnClose(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // fails only on a closed connection
	}
}

// errUnreachable says that a node cannot be reached. An error with a code, such as a refused certificate, keeps the
// code.
func errUnreachable(node, address string, err error) error {
	code := core.CodeUnavailable
	if e, ok := core.AsError(err); ok && !errors.Is(err, net.ErrClosed) {
		code = e.Code
	}
	return core.Errorf(code, "node %q at %s cannot be reached: %w", node, address, err).WithObject(core.KindMember, node)
}
