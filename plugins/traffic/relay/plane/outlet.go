package plane

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"

	"github.com/instarhq/instar/plugins/traffic/relay/plan"
)

// localHost is the loopback address of all outlets. Other programs rarely listen on it, so an outlet usually gets its
// former port again.
var localHost = netip.MustParseAddr("127.75.0.1")

// outlet is a local address for an instance of another node. It refuses connections while the instance is unreachable,
// so that a proxy chooses another instance before it sends a request.
type outlet struct {
	endpoint plan.Endpoint
	address  netip.AddrPort
	reserved *os.File         // bound, not listening; nil while listener is set
	listener *net.TCPListener // nil while connections are refused
	member   *member
}

// newOutlet reserves the wanted port, or another one if that is in use.
func newOutlet(e plan.Endpoint, wanted netip.AddrPort) (*outlet, error) {
	reserved, address, err := reserve(wanted)
	if err != nil && wanted.IsValid() {
		reserved, address, err = reserve(netip.AddrPort{})
	}
	if err != nil {
		return nil, fmt.Errorf("reserve a port of %s: %w", localHost, err)
	}
	return &outlet{endpoint: e, address: address, reserved: reserved}, nil
}

// reserve binds a socket that does not listen, so that connections to the port are refused. SO_REUSEADDR lets a
// listener bind the same port.
func reserve(wanted netip.AddrPort) (*os.File, netip.AddrPort, error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, wanted, err
	}
	reserved := os.NewFile(uintptr(fd), "port")
	err = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	if err == nil {
		err = syscall.Bind(fd, &syscall.SockaddrInet4{Addr: localHost.As4(), Port: int(wanted.Port())})
	}
	if err != nil {
		return nil, wanted, errors.Join(err, reserved.Close())
	}
	address, err := boundTo(fd)
	if err != nil {
		return nil, wanted, errors.Join(err, reserved.Close())
	}
	return reserved, address, nil
}

func boundTo(fd int) (netip.AddrPort, error) {
	name, err := syscall.Getsockname(fd)
	if err != nil {
		return netip.AddrPort{}, err
	}
	v4, ok := name.(*syscall.SockaddrInet4)
	if !ok {
		return netip.AddrPort{}, fmt.Errorf("the socket has an address of the type %T", name)
	}
	return netip.AddrPortFrom(netip.AddrFrom4(v4.Addr), uint16(v4.Port)), nil //nolint:gosec // ports have 16 bits
}

// open starts to listen, and calls serve with the listener.
func (o *outlet) open(serve func(net.Listener)) error {
	if o.listener != nil {
		return nil
	}
	listener, err := net.ListenTCP("tcp4", net.TCPAddrFromAddrPort(o.address))
	if err != nil {
		return err
	}
	o.listener = listener
	o.release()
	go serve(listener)
	return nil
}

// refuse stops listening. Accepted connections continue.
func (o *outlet) refuse() error {
	if o.listener == nil {
		return nil
	}
	_ = o.listener.Close() // connections that were not accepted yet are reset
	o.listener = nil
	reserved, address, err := reserve(o.address)
	if err != nil { // another program has just taken the port
		reserved, address, err = reserve(netip.AddrPort{})
	}
	o.reserved, o.address = reserved, address
	return err
}

func (o *outlet) release() {
	if o.reserved != nil {
		_ = o.reserved.Close() // it has no data
		o.reserved = nil
	}
}

// close releases the port.
func (o *outlet) close() {
	if o.listener != nil {
		_ = o.listener.Close()
		o.listener = nil
	}
	o.release()
}
