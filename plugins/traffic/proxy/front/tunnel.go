package front

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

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
	p.x.flight.BeginReply(route.Served)
	t := tunnel{client: p.nc, up: up.Socket, linger: upgradeLinger, turns: &p.x.flight.Turns}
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
	x := exchange{isTCP: true}
	x.init(l.server, l.server.settings.Load().ConnectPatience, func() { _ = c.Close() }, nil)
	now := time.Now()
	x.begin(now)
	var from peer
	from.setAddress(c.RemoteAddr().String(), l.server.settings.Load(), &l.server.bridges)
	if x.runFilter(r, r.Options().Filter, &from, &http1.Request{}) != nil {
		return
	}
	if err := x.reach(r, route.ClaimOptions{Now: now}, true); err != nil {
		l.server.logger.Debug("a TCP connection found no endpoint", "route", r.ID, "error", err)
		return
	}
	x.flight.MarkLongLived()
	t := tunnel{client: conn, up: x.up.Socket, turns: &x.flight.Turns}
	x.flight.BeginConnection()
	t.asks = sync.OnceFunc(x.flight.AwaitReply)
	t.answers = func() {
		x.reply = route.Served
		x.beginStream()
	}
	var header []byte
	if x.passage != nil && x.passage.ProxyProtocol != 0 {
		header = proxyheader.Header{
			Source: c.RemoteAddr().(*net.TCPAddr).AddrPort(), Destination: c.LocalAddr().(*net.TCPAddr).AddrPort(),
		}.Encode(x.passage.ProxyProtocol)
	}
	t.run(header, nil)

	// Some protocols have no answers. So a client that ends the connection first has not abandoned it.
	if x.reply == route.NoReply && t.endedFirst.Load() == byEndpoint && !x.wasAborted() {
		x.reply = route.Declined
	}
	x.finish(route.Outcome{Now: time.Now()}, false)
}

// tunnel copies data in both directions. It passes on the end of each direction, so that half-closed connections work.
// An error closes both connections.
type tunnel struct {
	client net.Conn
	up     net.Conn
	linger time.Duration // for one direction after the other has ended; 0: no limit
	turns  *route.Turns
	// asks and answers are called before each piece from the client and from the endpoint; both may be nil.
	asks, answers func()
	endedFirst    atomic.Int32
}

// The values of tunnel.endedFirst.
const (
	byClient = 1 + iota
	byEndpoint
)

// run copies until both directions have ended. fromClient and fromUp are bytes that were read ahead.
func (t *tunnel) run(fromClient, fromUp []byte) {
	_ = t.client.SetDeadline(time.Time{})
	_ = t.up.SetDeadline(time.Time{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		t.copy(plain(t.up), plain(t.client), fromClient, t.beginQuestion, func() {})
	}()
	t.copy(plain(t.client), plain(t.up), fromUp, t.beginAnswer, t.turns.EndAnswer)
	<-done
	_ = t.up.Close()
	_ = t.client.Close()
}

func (t *tunnel) beginQuestion() {
	if t.asks != nil {
		t.asks()
	}
	t.turns.Ask()
}

func (t *tunnel) beginAnswer() {
	if t.answers != nil {
		t.answers()
	}
	t.turns.BeginAnswer()
}

// noteEnd records which side has ended the tunnel. The copy from src has ended with err.
func (t *tunnel) noteEnd(src net.Conn, err error) {
	// An error of a write comes from the other side than src.
	var op *net.OpError
	isWrite := errors.As(err, &op) && op.Op == "write"

	side := int32(byClient)
	if (src == t.up) != isWrite {
		side = byEndpoint
	}
	t.endedFirst.CompareAndSwap(0, side)
}

// plain returns the socket itself if there is no TLS, so that the kernel can copy the data.
func plain(c net.Conn) net.Conn {
	if c, ok := c.(*client); ok {
		return c.Conn
	}
	return c
}

func (t *tunnel) copy(dst, src net.Conn, ahead []byte, begin, end func()) {
	_, err := dst.Write(ahead)
	if err == nil {
		err = forward(dst, src, begin, end)
	}
	t.noteEnd(src, err)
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

// The buffer of one direction. Between plain connections it has only the beginning of a large piece.
const plainBuffer, tlsBuffer = 4 << 10, 32 << 10

// forward is io.Copy, and calls begin and end around each piece.
func forward(dst, src net.Conn, begin, end func()) error {
	from, _ := src.(*socket.Conn)
	to, _ := dst.(*socket.Conn)
	size := tlsBuffer
	if from != nil && to != nil {
		size = plainBuffer
	}

	for buffer := make([]byte, size); ; {
		n, err := src.Read(buffer)
		if n > 0 { // an error comes again with the next read
			begin()
			_, err = dst.Write(buffer[:n])
			if err == nil && n == size && size == plainBuffer {
				err = spliceReceived(to.TCPConn, from.TCPConn)
			}
			end()
		}

		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// spliceReceived lets the kernel copy until it would have to wait for more data.
func spliceReceived(dst net.Conn, src *net.TCPConn) error {
	raw, err := src.SyscallConn()
	for err == nil {
		received := 0 // also after an error, which the next read returns
		err = raw.Control(func(fd uintptr) { received, _ = unix.IoctlGetInt(int(fd), unix.SIOCINQ) })
		if received == 0 {
			break
		}
		_, err = io.CopyN(dst, src, int64(received))
	}
	return err
}
