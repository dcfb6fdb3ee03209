package front

import (
	"context"
	"errors"
	"io"
	"net"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/plugins/traffic/proxy/proxyheader"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
	"github.com/instarhq/instar/plugins/traffic/proxy/socket"
)

// upgradeLinger is how long one direction of an upgraded connection stays open after the other has ended. Upgraded
// protocols close both together; a plain TCP connection may stay half open for any time.
const upgradeLinger = 30 * time.Second

// upgrade turns the exchange into a tunnel after 101 Switching Protocols.
func (p *attempt) upgrade() error {
	res, _ := p.x.finalHead()
	if p.req.Upgrade == nil || res.Upgrade == nil {
		return errUnrequestedUpgrade
	}
	out := http1.AppendStatus(nil, res.Status, res.Reason)
	for i := range res.Fields {
		if f := &res.Fields[i]; f.Kind == http1.KindOther {
			out = http1.AppendField(out, f.Name, f.Value)
		}
	}
	if p.x.flight.Preview {
		out = appendRevision(out, p.x.flight.Revision)
	}
	out = append(out, "Connection: Upgrade\r\n"...)
	out = http1.AppendField(out, []byte("Upgrade"), res.Upgrade)
	out = append(out, "\r\n"...)
	p.started = true
	if p.unwatch() {
		return errClient
	}
	p.write.push(p.nc, time.Now())
	if _, err := p.nc.Write(out); err != nil {
		return errClient
	}
	up := p.x.up
	p.x.flight.MarkLongLived()
	t := tunnel{client: p.nc, up: up.Socket, linger: upgradeLinger}
	t.run(p.in.Bytes(), up.Reader.Bytes())
	p.x.finish(route.Outcome{Now: time.Now()}, false)
	return nil // and keep is false
}

// serveTCP forwards one TCP connection.
func (l *Listener) serveTCP(c *client, conn net.Conn, r *route.Route) {
	defer func() { _ = conn.Close() }()
	if r == nil {
		return
	}
	var x exchange
	x.init(l.server, l.server.settings.Load().ConnectPatience, func() { _ = c.Close() }, nil)
	now := time.Now()
	x.begin(now)
	var from peer
	from.setAddress(c.RemoteAddr().String(), l.server.settings.Load())
	if x.runFilter(r, r.Options().Filter, &from, &http1.Request{}) != nil {
		return
	}
	if err := x.reach(context.Background(), r, route.ClaimOptions{Now: now}, true); err != nil {
		l.server.logger.Debug("a TCP connection found no endpoint", "route", r.ID, "error", err)
		return
	}
	x.flight.MarkLongLived()
	t := tunnel{client: conn, up: x.up.Socket}
	var header []byte
	if x.passage != nil && x.passage.ProxyProtocol != 0 {
		header = proxyheader.Header{
			Source: c.RemoteAddr().(*net.TCPAddr).AddrPort(), Destination: c.LocalAddr().(*net.TCPAddr).AddrPort(),
		}.Encode(x.passage.ProxyProtocol)
	}
	t.run(header, nil)
	x.finish(route.Outcome{Now: time.Now()}, false)
}

// tunnel copies data in both directions. It passes on the end of each direction, so that half-closed connections work.
// An error closes both connections.
type tunnel struct {
	client net.Conn
	up     net.Conn
	linger time.Duration // for one direction after the other has ended; 0: no limit
}

// run copies until both directions have ended. fromClient and fromUp are bytes that were read ahead.
func (t *tunnel) run(fromClient, fromUp []byte) {
	_ = t.client.SetDeadline(time.Time{})
	_ = t.up.SetDeadline(time.Time{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		t.copy(plain(t.up), plain(t.client), fromClient)
	}()
	t.copy(plain(t.client), plain(t.up), fromUp)
	<-done
	_ = t.up.Close()
	_ = t.client.Close()
}

// plain returns the TCP connection itself if there is no TLS, so that the kernel can copy the data.
func plain(c net.Conn) net.Conn {
	switch c := c.(type) {
	case *client:
		return c.TCPConn
	case *socket.Conn:
		return c.TCPConn
	}
	return c
}

func (t *tunnel) copy(dst, src net.Conn, ahead []byte) {
	_, err := dst.Write(ahead)
	if err == nil {
		_, err = io.Copy(dst, src)
	}
	if err == nil {
		if half, ok := dst.(interface{ CloseWrite() error }); ok {
			err = half.CloseWrite()
		} else {
			err = errors.ErrUnsupported
		}
	}
	if err != nil {
		_ = t.up.Close()
		_ = t.client.Close()
	} else if t.linger > 0 {
		_ = dst.SetReadDeadline(time.Now().Add(t.linger))
	}
}
