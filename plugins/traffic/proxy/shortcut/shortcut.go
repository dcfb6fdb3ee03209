// Package shortcut connects the proxy to the outlets of its node's relay by a Unix socket, which costs less for each
// message than TCP. It is only an offer: after any failure, the proxy connects to the outlet's address.
//
// The proxy sends the port of an outlet in two bytes. The relay answers with one byte if that outlet is open, and the
// stream follows. Any user can take or call an abstract name, so each side checks that the other has its own user.
package shortcut

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/plugins/traffic/proxy/socket"
)

// OutletHost is the loopback address of all outlets. Other programs rarely listen on it, so an outlet usually gets its
// former port again.
var OutletHost = netip.MustParseAddr("127.75.0.1")

// name belongs to a network namespace, as the addresses of the outlets do.
var name = &net.UnixAddr{Net: "unix", Name: "@instar-relay-outlets/1"}

// greetingLimit is how long each side waits for the first bytes of the other.
const greetingLimit = 500 * time.Millisecond

var (
	errNoOutlet  = errors.New("no outlet is open at this address")
	errOtherUser = errors.New("the socket belongs to another user")
)

// Listen takes the name. It fails while another relay of the machine has it.
func Listen() (*net.UnixListener, error) { return net.ListenUnix(name.Net, name) }

// Accept answers the greeting of a proxy. isOpen reports whether the relay serves the outlet with a port. After an
// error, the connection is closed.
func Accept(conn *net.UnixConn, isOpen func(port uint16) bool) (*socket.Unix, error) {
	return greet(conn, func() error {
		var port uint16
		if err := binary.Read(conn, binary.BigEndian, &port); err != nil {
			return err
		}
		if !isOpen(port) {
			return errNoOutlet
		}

		_, err := conn.Write([]byte{1})
		return err
	})
}

// Dial connects to the outlet with an address.
func Dial(address string) (*Conn, error) {
	outlet, err := netip.ParseAddrPort(address)
	if err != nil || outlet.Addr() != OutletHost {
		return nil, errNoOutlet
	}
	conn, err := net.DialUnix(name.Net, nil, name)
	if err != nil {
		return nil, err
	}

	stream, err := greet(conn, func() error {
		if err := binary.Write(conn, binary.BigEndian, outlet.Port()); err != nil {
			return err
		}
		_, err := conn.Read(make([]byte, 1))
		return err
	})
	if err != nil {
		return nil, err
	}
	return &Conn{stream}, nil
}

func greet(conn *net.UnixConn, exchange func() error) (*socket.Unix, error) {
	err := errors.Join(checkUser(conn), conn.SetDeadline(time.Now().Add(greetingLimit)))
	if err == nil {
		err = errors.Join(exchange(), conn.SetDeadline(time.Time{}))
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return socket.NewUnix(conn), nil
}

func checkUser(conn *net.UnixConn) error {
	return control(conn, func(fd int) error {
		peer, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
		if err == nil && int(peer.Uid) != os.Geteuid() {
			return errOtherUser
		}
		return err
	})
}

func control(conn *net.UnixConn, use func(fd int) error) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) { err = use(int(fd)) })
	return errors.Join(closed, err)
}

// Conn is the proxy's end of a stream.
type Conn struct{ *socket.Unix }

// Read returns io.EOF only while the other direction is open, and otherwise EPIPE. A Unix socket has no reset, so the
// relay closes a broken stream, and the proxy must not take that for one that is half closed.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.Unix.Read(p)
	if !errors.Is(err, io.EOF) {
		return n, err
	}

	sendNothing := func(fd int) error { return unix.Send(fd, nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL) }
	if err := control(c.UnixConn, sendNothing); err != nil {
		return n, err
	}
	return n, io.EOF
}
