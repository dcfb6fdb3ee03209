package plane

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/socket"
	"github.com/instarhq/instar/plugins/traffic/relay/plan"
)

const (
	// maxIdle is how long a connection may wait for its next stream.
	maxIdle = 2 * spareLifetime
	// maxHandshakes limits concurrent handshakes.
	maxHandshakes = 1024
	// updateEvery is how often this relay sends an update to each watcher.
	updateEvery = time.Second
	// redialEvery is the time between two attempts to connect to an instance that refused a connection.
	redialEvery = 100 * time.Millisecond
)

// inlet accepts streams of other members to the instances of this node. Other ports of the node cannot be reached.
type inlet struct {
	trust *trust
	log   *limitedLog

	handshakes atomic.Int64 // handshakes in progress

	mu      sync.Mutex
	served  map[string]plan.Endpoint
	down    map[string]bool // endpoints that refuse connections
	changed chan struct{}   // closed when served or down changes
	changes changeLog
	conns   *conns

	active context.Context // done when a new process has taken over
	retire context.CancelFunc
}

func newInlet(trust *trust, conns *conns, log *limitedLog) *inlet {
	i := &inlet{
		trust: trust, log: log, served: map[string]plan.Endpoint{}, down: map[string]bool{},
		changed: make(chan struct{}), conns: conns,
	}
	i.active, i.retire = context.WithCancel(context.Background())
	return i
}

// setServed sets the endpoints that members may connect to.
func (i *inlet) setServed(serves map[string]plan.Endpoint) {
	i.mu.Lock()
	ids := keysOf(serves, i.served)
	i.mu.Unlock()
	i.changeServed(serves, ids)
}

// changeServed is setServed for some ids.
func (i *inlet) changeServed(serves map[string]plan.Endpoint, ids []string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	before := i.changes.end()
	for _, id := range ids {
		e, isServed := serves[id]
		if e == i.served[id] {
			continue
		}
		i.changes.add(id)
		i.served[id] = e
		if !isServed {
			delete(i.served, id)
		}
	}
	if i.changes.end() > before {
		i.wake()
	}
}

// wake sends an update to the watchers. i.mu must be held.
func (i *inlet) wake() {
	close(i.changed)
	i.changed = make(chan struct{})
}

// nothingSent is a position that no changeLog has.
const nothingSent = -1

// updateSince returns the update for a watcher that knows the changes up to a position, the next position, and a
// channel that is closed at the next change.
func (i *inlet) updateSince(position int) (u update, next int, changed <-chan struct{}) {
	i.mu.Lock()
	defer i.mu.Unlock()
	ids, isPart := i.changes.since(position)
	if !isPart {
		ids = slices.Sorted(maps.Keys(i.served))
	}
	open := []string{}
	for _, id := range ids {
		if _, isServed := i.served[id]; isServed && !i.down[id] {
			open = append(open, id)
		} else {
			u.Closed = append(u.Closed, id)
		}
	}
	u.Opened = open
	if !isPart {
		u = update{Open: &open}
	}
	return u, i.changes.end(), i.changed
}

// accept serves connections until the listener is closed.
func (i *inlet) accept(listener net.Listener) {
	listening, stop := context.WithCancel(i.active)
	defer stop()

	for {
		raw, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // no free file descriptors, or the client has already disconnected
			<-time.After(10 * time.Millisecond)
			continue
		}
		i.conns.busy.Add(1)
		go func() {
			defer i.conns.busy.Add(-1)
			i.serveConn(listening, raw)
		}()
	}
}

// serveConn serves the streams of one connection.
func (i *inlet) serveConn(listening context.Context, raw net.Conn) {
	defer func() { _ = raw.Close() }() // a failed stream has reset the connection already
	conn, err := i.handshake(raw)
	if errors.Is(err, io.EOF) {
		return // a member has tested whether this machine answers
	}
	if err != nil {
		i.log.warn("refused a connection", "from", raw.RemoteAddr(), "error", err)
		return
	}
	if !i.conns.add(conn, x509.ExtKeyUsageClientAuth) {
		return
	}
	defer i.conns.remove(conn)
	w := newWire(conn)
	for {
		r, err := i.awaitRequest(w)
		if err != nil {
			return // the member has closed the connection, or it was idle for too long
		}
		leaf := conn.ConnectionState().PeerCertificates[0]
		if _, err := i.trust.check(leaf, x509.ExtKeyUsageClientAuth, leaf.NotBefore); err != nil {
			return // revoked or expired since the last stream; a member with a new certificate connects again
		}
		if r.Watch {
			i.sendUpdates(listening, w, r)
			return
		}
		if !i.stream(w, r) {
			return
		}
	}
}

// handshake verifies that the client is a member.
func (i *inlet) handshake(raw net.Conn) (*tls.Conn, error) {
	defer i.handshakes.Add(-1)
	if i.handshakes.Add(1) > maxHandshakes {
		return nil, errors.New("too many handshakes in progress")
	}
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	defer cancel()
	limitUnacknowledged(raw)
	conn := tls.Server(socket.New(raw.(*net.TCPConn)), i.trust.server())
	err := conn.HandshakeContext(ctx)
	return conn, err
}

// stream connects to an instance and copies bytes in both directions. It returns false if the wire cannot carry another
// stream.
func (i *inlet) stream(w *wire, r request) (again bool) {
	instance, err := i.connect(r)
	if err != nil {
		return w.send(reply{Error: err.Error()}) == nil
	}
	if err := w.send(reply{}); err != nil {
		reset(instance)
		return false
	}
	return splice(socket.New(instance), w)
}

// awaitRequest reads the next request. After a new process has taken over it returns an error instead, so that the
// connection is closed and the member connects to the new process.
func (i *inlet) awaitRequest(conn *wire) (r request, err error) {
	if err := i.active.Err(); err != nil {
		return r, err // otherwise a member that always has another stream would keep this process running
	}
	if err := conn.SetReadDeadline(time.Now().Add(maxIdle)); err != nil {
		return r, err
	}
	var mu sync.Mutex
	busy := false
	stop := context.AfterFunc(i.active, func() {
		mu.Lock()
		defer mu.Unlock()
		if !busy {
			_ = conn.SetReadDeadline(time.Now()) // fails only if the connection is closed
		}
	})
	defer stop()
	if err := conn.receive(&r); err != nil {
		return r, err
	}
	mu.Lock()
	defer mu.Unlock()
	busy = true
	return r, conn.SetReadDeadline(time.Time{})
}

// connect connects to an instance if it is one of the served endpoints.
func (i *inlet) connect(r request) (*net.TCPConn, error) {
	e := plan.Endpoint{Instance: r.Instance, Address: r.Address}
	i.mu.Lock()
	_, served := i.served[e.ID()]
	i.mu.Unlock()
	if !served {
		return nil, fmt.Errorf("this node has no instance %s that listens on %s", r.Instance, r.Address)
	}
	conn, err := dialInstance(r.Address)
	if errors.Is(err, syscall.ECONNREFUSED) {
		i.markDown(e)
	}
	return conn, err
}

func dialInstance(address string) (*net.TCPConn, error) {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	return conn.(*net.TCPConn), nil
}

// markDown records that an instance refuses connections. It retries in the background until the instance accepts one,
// or is no longer served.
func (i *inlet) markDown(e plan.Endpoint) {
	if !i.setDown(e, true) {
		return
	}
	go func() {
		tick := time.NewTicker(redialEvery)
		defer tick.Stop()
		for range tick.C {
			i.mu.Lock()
			_, served := i.served[e.ID()]
			i.mu.Unlock()
			if served {
				conn, err := dialInstance(e.Address)
				if err != nil {
					continue
				}
				_ = conn.Close()
			}
			i.setDown(e, false)
			return
		}
	}()
}

// setDown records whether an endpoint refuses connections. It returns false if nothing has changed.
func (i *inlet) setDown(e plan.Endpoint, down bool) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.down[e.ID()] == down {
		return false
	}
	if down {
		i.down[e.ID()] = true
	} else {
		delete(i.down, e.ID())
	}
	i.changes.add(e.ID())
	i.wake()
	return true
}

// sendUpdates sends updates to a watcher until the connection ends. It also ends with the listener, because updates
// promise that new streams are accepted.
func (i *inlet) sendUpdates(listening context.Context, conn *wire, r request) {
	tick := time.NewTicker(updateEvery)
	defer tick.Stop()
	if r.Quick {
		tick.Reset(quickEvery)
	}
	for u, position, changed := i.updateSince(nothingSent); ; {
		u.Quick = r.Quick
		if errors.Join(conn.SetWriteDeadline(time.Now().Add(maxSilence)), conn.send(u)) != nil {
			return
		}
		select {
		case <-tick.C:
			u = update{}
		case <-changed:
			if !r.Changes {
				position = nothingSent
			}
			u, position, changed = i.updateSince(position)
		case <-listening.Done(): // members connect to the new address or process
			return
		}
	}
}
