package mesh

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
)

// On a detour, a third member, the carrier, passes the bytes of a connection on. The two ends make their own TLS
// handshake through it, so the carrier can neither read nor forge anything.
//
// The caller first sends one byte with the length of a header, and the header "NODE PROTOCOL". The carrier needs the
// protocol only to give its sockets the same options. It answers nothing: it closes the connection if it fails.

// carried is a connection to a carrier, as the socket of the connection inside it.
type carried struct{ *Conn }

// Close implements net.Conn. It sends no closing message, because the inner connection has sent its own.
func (c carried) Close() error {
	c.closeNow()
	return nil
}

// openDetour returns a connection that a carrier passes on to a node.
func (m *Mesh) openDetour(ctx context.Context, carrier, node, protocol string, connected func()) (net.Conn, error) {
	// A detour has one hop, so the path to the carrier is never a detour itself.
	outer, err := m.dialPath(ctx, path{isNarrow: m.pathTo(carrier).isNarrow}, carrier, detour, connected)
	if err != nil {
		return nil, err
	}

	header := node + " " + protocol
	if _, err := outer.Write(append([]byte{byte(len(header))}, header...)); err != nil {
		outer.closeNow()
		return nil, err
	}
	return carried{outer}, nil
}

// serveDetours carries the connections of other members until the mesh is closed.
func (m *Mesh) serveDetours(layer *Layer) {
	for {
		conn, err := layer.Accept()
		if err != nil {
			return
		}

		caller := conn.(*Conn)
		m.group.Go(func() {
			defer caller.closeNow()
			if err := m.carry(caller); err != nil {
				m.log.Debug("a connection was not carried", "from", caller.Peer.Node, "error", err)
			}
		})
	}
}

// carry connects a caller to the member that it names. It dials only the address that this node has for that member,
// so a caller cannot reach anything else through it.
func (m *Mesh) carry(caller *Conn) error {
	ctx, cancel := context.WithTimeout(m.ctx, m.cfg.Limits.Handshake)
	defer cancel()
	deadline, _ := ctx.Deadline()
	node, protocol, err := readHeader(caller, deadline)
	if err != nil {
		return err
	}

	address, isKnown := m.cfg.Resolve(node)
	isThird := node != m.cfg.Node && node != caller.Peer.Node
	if !isKnown || !isThird || !slices.Contains(m.cfg.Members(), node) {
		return core.Errorf(core.CodeDenied, "%q is not a third member", node)
	}
	target, err := m.connect(ctx, newDialer(path{isNarrow: m.pathTo(node).isNarrow}), address)
	if err != nil {
		return errUnreachable(node, address, err)
	}
	defer func() { _ = target.Close() }() // splice has passed on everything
	defer context.AfterFunc(m.ctx, func() { _ = target.Close() })()

	tuneOutgoing(target, protocol)
	allowBusyPeer(caller.NetConn(), protocol)
	splice(caller.Conn, target.(*net.TCPConn))
	return nil
}

func readHeader(caller net.Conn, deadline time.Time) (node, protocol string, err error) {
	if err := caller.SetReadDeadline(deadline); err != nil {
		return "", "", err
	}

	var length [1]byte
	if _, err := io.ReadFull(caller, length[:]); err != nil {
		return "", "", fmt.Errorf("read the header: %w", err)
	}
	header := make([]byte, length[0])
	if _, err := io.ReadFull(caller, header); err != nil {
		return "", "", fmt.Errorf("read the header: %w", err)
	}

	node, protocol, _ = strings.Cut(string(header), " ")
	if protocol == Join || protocol == detour {
		return "", "", errors.New(protocol + " takes no detour")
	}
	return node, protocol, caller.SetReadDeadline(time.Time{})
}

// splice copies in both directions until both have ended. It passes on a reset as a reset. Otherwise the target could
// get a request long after its caller has given it up.
func splice(caller *tls.Conn, target *net.TCPConn) {
	reset := func() {
		for _, socket := range []net.Conn{caller.NetConn(), target} {
			discardOnClose(socket)
			_ = socket.Close() // the other direction gets the error
		}
	}
	pass := func(to interface {
		io.Writer
		CloseWrite() error
	}, from io.Reader,
	) {
		_, err := io.Copy(to, from)
		if err != nil || to.CloseWrite() != nil {
			reset()
		}
	}

	var both sync.WaitGroup
	both.Go(func() { pass(target, caller) })
	pass(caller, target)
	both.Wait()
}
