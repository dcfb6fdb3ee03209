package mesh

import (
	"context"
	"crypto/tls"
	"net"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// newcomer is a connection in its handshake.
type newcomer struct {
	net.Conn
	host string
}

// accept starts the handshake of a new connection in the background. At most Limits.Pending handshakes run at a time,
// and one more closes another.
func (m *Mesh) accept(raw net.Conn) {
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		_ = raw.Close()
		return
	}
	var oldest net.Conn
	if m.pending.Len() >= m.cfg.Limits.Pending {
		oldest = m.evictNewcomer()
	}
	entry := m.pending.PushBack(newcomer{raw, host(raw)})
	m.group.Go(func() {
		conn, err := m.handshake(raw)
		m.mu.Lock()
		m.pending.Remove(entry) // does nothing if it was removed as the oldest
		m.mu.Unlock()
		if err != nil {
			_ = raw.Close()
			if m.ctx.Err() == nil {
				m.warn(host(raw), "refused a connection", "from", raw.RemoteAddr(), "error", err)
			}
			return
		}
		m.dispatch(conn)
	})
	m.mu.Unlock()
	if oldest != nil {
		_ = oldest.Close()
		m.warn("pending", "too many connections do not finish their handshake, closing the oldest", "from",
			oldest.RemoteAddr())
	}
}

// evictNewcomer removes the oldest handshake of the host that has the most, so that a flood from one machine does not
// end a member's slow handshake. The caller holds m.mu.
func (m *Mesh) evictNewcomer() net.Conn {
	counts := map[string]int{}
	oldest, most := m.pending.Back(), 0
	for e := m.pending.Back(); e != nil; e = e.Prev() {
		from := e.Value.(newcomer).host
		counts[from]++
		if counts[from] >= most {
			oldest, most = e, counts[from]
		}
	}
	return m.pending.Remove(oldest).(newcomer)
}

// handshake identifies the peer of an incoming connection.
func (m *Mesh) handshake(raw net.Conn) (*Conn, error) {
	detectDeadPeer(raw)
	ctx, cancel := context.WithTimeout(m.ctx, m.cfg.Limits.Handshake)
	defer cancel()
	conn := tls.Server(raw, &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: m.configForClient})
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	c := &Conn{Conn: conn, mesh: m, state: conn.ConnectionState(), incoming: true}
	allowBusyPeer(conn.NetConn(), c.state.NegotiatedProtocol)
	if c.state.NegotiatedProtocol == Join {
		return c, nil // the join token identifies the machine
	}
	peer, err := m.cfg.Credentials.VerifyPeer(c.state, c.usage())
	if err != nil {
		return nil, err
	}
	c.Peer = Peer{Node: peer.Node, Certificate: c.state.PeerCertificates[0]}
	return c, nil
}

// configForClient asks a client for a certificate, unless it wants to join.
func (m *Mesh) configForClient(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	protocols := m.protocols()
	if slices.Contains(hello.SupportedProtos, Join) {
		if !slices.Contains(protocols, Join) {
			return nil, core.Errorf(core.CodeUnsupported, "this node does not accept joins")
		}
		return m.cfg.Credentials.Joining(Join), nil
	}
	protocols = slices.DeleteFunc(protocols, func(name string) bool { return name == Join })
	return m.cfg.Credentials.Server(protocols...), nil
}

// dispatch gives a connection to its protocol.
func (m *Mesh) dispatch(c *Conn) {
	protocol := c.state.NegotiatedProtocol
	m.mu.Lock()
	layer, known := m.layers[protocol]
	limit := m.cfg.Limits.ConnsPerPeer
	if c.Peer.Node == "" {
		limit = m.cfg.Limits.JoiningConns
	}
	full := m.perPeer[c.Peer.Node] >= limit
	if known && !full && !m.closed {
		m.track(c)
	}
	closed := m.closed
	m.mu.Unlock()
	switch {
	case closed:
		_ = c.NetConn().Close()
		return
	case !known:
		m.warn(host(c), "refused a connection of an unknown protocol", "from", c.RemoteAddr(), "protocol", protocol)
		_ = c.NetConn().Close()
		return
	case full:
		m.warn(host(c), "refused a connection: the peer has too many", "from", c.RemoteAddr(), "node", c.Peer.Node,
			"connections", limit)
		_ = c.NetConn().Close()
		return
	}
	timeout := time.NewTimer(m.cfg.Limits.Handshake)
	defer timeout.Stop()
	select {
	case layer.queue <- c:
		select {
		case <-layer.stopped:
			layer.stop() // it may have emptied the queue before c was in it
		default:
		}
	case <-layer.stopped:
		_ = c.Close()
	case <-timeout.C:
		m.warn("queue "+protocol, "refused a connection: the protocol's queue is full", "protocol", protocol)
		_ = c.Close()
	}
}

// protocols returns the names of all registered protocols.
func (m *Mesh) protocols() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	names := make([]string, 0, len(m.layers))
	for name := range m.layers {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

func host(c net.Conn) string {
	address := c.RemoteAddr().String()
	if h, _, err := net.SplitHostPort(address); err == nil {
		return h
	}
	return address
}
