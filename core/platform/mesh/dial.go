package mesh

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"syscall"

	"github.com/instarhq/instar/core"
)

// Dial connects to a node for a protocol, on any path that works. The caller closes the connection. The mesh closes it
// when the peer's certificate is revoked, when its path is dead, and at Close.
func (m *Mesh) Dial(ctx context.Context, node, protocol string) (*Conn, error) {
	address, err := m.addressOf(node)
	if err != nil {
		return nil, err
	}
	if node == m.cfg.Node || protocol == Join {
		return m.DialAddress(ctx, address, node, protocol)
	}

	r := race{mesh: m, node: node, protocol: protocol}
	return r.run(ctx)
}

// DialAddress connects to a node at a given address, and only directly. An empty name accepts any member.
func (m *Mesh) DialAddress(ctx context.Context, address, node, protocol string) (*Conn, error) {
	ctx, cancel := m.limitDial(ctx)
	defer cancel()
	raw, err := m.connect(ctx, newDialer(direct), address)
	if err != nil {
		return nil, errUnreachable(node, address, err)
	}

	c, err := m.secure(ctx, raw, direct, node, protocol)
	if err != nil {
		return nil, errUnreachable(node, address, err)
	}
	return c, nil
}

// IsSilent reports whether the machine of a node neither accepts nor refuses a connection before ctx ends. It is false
// if that is unknown, as for a node behind a detour, or whose name has no IP.
func (m *Mesh) IsSilent(ctx context.Context, node string) bool {
	if m.pathTo(node).carrier != "" {
		return false
	}

	// With a handshake, a node that does answer logs no warning.
	isConnected := false
	conn, err := m.dialPath(ctx, direct, node, RPC, func() { isConnected = true })
	if err == nil {
		conn.closeUnused()
	}
	if _, isLookup := errors.AsType[*net.DNSError](err); isConnected || isLookup {
		return false
	}
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) ||
		errors.Is(err, syscall.EHOSTUNREACH)
}

// limitDial returns a context that ends after the time for a handshake, and with the mesh.
func (m *Mesh) limitDial(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.Limits.Handshake)
	stop := context.AfterFunc(m.ctx, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

func (m *Mesh) addressOf(node string) (string, error) {
	address, known := m.cfg.Resolve(node)
	if !known {
		return "", core.Errorf(core.CodeUnavailable, "the address of node %q is not known here", node).
			WithObject(core.KindMember, node)
	}
	return address, nil
}

// dialPath connects to a node on one path. It calls connected when the first machine of the path has accepted.
func (m *Mesh) dialPath(ctx context.Context, p path, node, protocol string, connected func()) (*Conn, error) {
	address, err := m.addressOf(node)
	if err != nil {
		return nil, err
	}

	var raw net.Conn
	if p.carrier == "" {
		raw, err = m.connect(ctx, newDialer(p), address)
	} else {
		raw, err = m.openDetour(ctx, p.carrier, node, protocol, connected)
	}
	if err != nil {
		return nil, errUnreachable(node, address, err)
	}
	connected()

	c, err := m.secure(ctx, raw, p, node, protocol)
	if err != nil {
		return nil, errUnreachable(node, address, err)
	}
	return c, nil
}

// secure makes the handshake on a new connection, and tracks the result. After an error it closes the connection.
func (m *Mesh) secure(ctx context.Context, raw net.Conn, p path, node, protocol string) (*Conn, error) {
	tuneOutgoing(socketOf(raw), protocol)
	c, err := m.clientHandshake(ctx, raw, node, protocol)
	if err != nil {
		_ = raw.Close()
		return nil, err
	}
	c.path = p

	m.mu.Lock()
	isClosed := m.closed
	if !isClosed {
		m.track(c)
	}
	m.mu.Unlock()
	if isClosed {
		_ = raw.Close()
		return nil, net.ErrClosed
	}
	return c, nil
}

// tuneOutgoing sets the options that a protocol needs on its socket.
func tuneOutgoing(socket net.Conn, protocol string) {
	detectDeadPeer(socket)
	allowBusyPeer(socket, protocol)
	if protocol == RPC || protocol == Propose {
		discardOnClose(socket)
	}
}

// clientHandshake verifies that the other end is the node that the caller means, and speaks the protocol.
func (m *Mesh) clientHandshake(ctx context.Context, raw net.Conn, node, protocol string) (*Conn, error) {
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
			WithHint("two nodes may have the same address: see %s", core.Command("cluster status"))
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
