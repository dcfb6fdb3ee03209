package plane

import (
	"fmt"
	"net"
	"net/netip"
	"os"

	"github.com/instarhq/instar/plugins/traffic/proxy/shortcut"
	"github.com/instarhq/instar/plugins/traffic/relay/plan"
)

var localHost = shortcut.OutletHost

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
