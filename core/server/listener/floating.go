package listener

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// AlsoAt sets the further addresses of the server that TCP has started with TLS. The machine need not have them yet.
// Only one goroutine may call it.
func (s *Server) AlsoAt(ctx context.Context, addresses []netip.AddrPort) error {
	var errs []error
	for address, listener := range s.further {
		if !slices.Contains(addresses, address) {
			errs = append(errs, listener.Close())
			delete(s.further, address)
		}
	}
	for _, address := range addresses {
		if s.further[address] != nil {
			continue
		}
		listener, err := (&net.ListenConfig{Control: bindFreely}).Listen(ctx, "tcp", address.String())
		if err != nil {
			errs = append(errs, err)
			continue
		}
		s.further[address] = listener
		go func() { _ = s.tcp.ServeTLS(listener, "", "") }() // ends with the listener or the server
	}
	return errors.Join(errs...)
}

func bindFreely(_, _ string, conn syscall.RawConn) error {
	var refused error
	err := conn.Control(func(fd uintptr) { refused = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_FREEBIND, 1) })
	return errors.Join(err, refused)
}
