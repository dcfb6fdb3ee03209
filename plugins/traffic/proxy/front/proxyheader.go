package front

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/proxyheader"
)

// readProxyHeader reads the PROXY header of a connection from a balancer that must send one. It reports whether the
// connection can be served, and closes it otherwise.
func (s *Server) readProxyHeader(c *client) bool {
	settings := s.settings.Load()
	isSender := func(network netip.Prefix) bool {
		return network.Contains(c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap().WithZone(""))
	}
	if !slices.ContainsFunc(settings.ProxyProtocolFrom, isSender) {
		return true
	}
	_ = c.SetReadDeadline(time.Now().Add(settings.ReadHeaderTimeout))
	header, err := proxyheader.Read(c)
	if err != nil {
		if !errors.Is(err, io.EOF) && s.headerLogged.isDue() { // a health check may send nothing
			s.logger.Warn("refusing a connection from proxy_protocol_from", "peer", c.RemoteAddr().String(), "error", err)
		}
		_ = c.Close()
		return false
	}
	_ = c.SetReadDeadline(time.Time{})
	if header.Source.IsValid() {
		c.announced = &header
	}
	return true
}

// RemoteAddr returns the client's address, also behind a balancer.
func (c *client) RemoteAddr() net.Addr {
	if c.announced != nil {
		return net.TCPAddrFromAddrPort(c.announced.Source)
	}
	return c.TCPConn.RemoteAddr()
}

// LocalAddr returns the address that the client has connected to, also behind a balancer.
func (c *client) LocalAddr() net.Addr {
	if c.announced != nil {
		return net.TCPAddrFromAddrPort(c.announced.Destination)
	}
	return c.TCPConn.LocalAddr()
}
