package plane

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/socket"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	dialTimeout = 3 * time.Second
	// maxSilence is how long a member's relay may send nothing before it counts as unreachable.
	maxSilence = 4 * time.Second
	// firstRetry and lastRetry are the shortest and the longest time between two attempts to connect to a relay.
	firstRetry = 50 * time.Millisecond
	lastRetry  = 2 * time.Second
	// spareLifetime is how long a spare connection is kept. The other end waits longer (maxIdle).
	spareLifetime = 45 * time.Second
	// minSpares connections are opened in advance. Up to maxSpares are kept after use.
	minSpares = 2
	maxSpares = 64
	// maxCuts is how many new connections in a row may be closed without an answer before that is an error.
	maxCuts = 3
	// blockedAfter is how many attempts in a row must get no TCP connection before a port that has worked counts as
	// blocked. With packet loss, or with a relay that hangs, some attempts get one.
	blockedAfter = 5
)

// errRefused means that the instance refused the connection or does not exist. The relay itself is reachable.
var errRefused = errors.New("refused")

// member is a client of another member's relay.
type member struct {
	node    string
	trust   *trust
	changed func(ids []string) // gets the endpoints that have become reachable or unreachable; nil: any
	outlets int                // how many lead to it; guarded by the mutex of the Relay
	ctx     context.Context
	cancel  context.CancelFunc

	mu        sync.Mutex
	address   string // of the relay
	known     bool   // the first attempt to connect has ended
	up        bool
	failure   error           // why up is false
	since     time.Time       // of failure
	open      map[string]bool // endpoints that accept connections
	watchConn net.Conn        // receives updates; nil while not connected
	spares    []spare
	filling   bool // a goroutine opens spares

	hasConnected bool // the port has accepted a connection
	unconnected  int  // attempts since it last did

	urgent  map[string]bool // see setUrgent
	heard   time.Time       // of the last update
	isQuick bool            // updates come every quickEvery
	present context.Context // ends when the machine vanishes
	vanish  context.CancelFunc

	expected context.Context // ends when the machine has stayed away
	giveUp   context.CancelFunc
}

// spare is an open connection without a stream. With it a new stream does not wait for a handshake.
type spare struct {
	*wire
	since time.Time
}

func newMember(node, address string, trust *trust, changed func([]string)) *member {
	m := &member{
		node: node, address: address, trust: trust, changed: changed, open: map[string]bool{}, urgent: map[string]bool{},
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.present, m.vanish = context.WithCancel(context.Background())
	m.expected, m.giveUp = context.WithCancel(context.Background())
	go m.watch()
	go m.watchMachine()
	return m
}

// close closes the watch connection and the spares. Streams continue.
func (m *member) close() {
	m.cancel()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.dropSpares()
}

// reconnect closes the watch connection and the spares, so that new connections verify the current certificates.
func (m *member) reconnect() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.dropSpares()
	if m.watchConn != nil {
		_ = m.watchConn.Close()
	}
}

func (m *member) dropSpares() {
	for _, s := range m.spares {
		_ = s.NetConn().Close() // it has no stream
	}
	m.spares = nil
}

// setAddress changes the relay's address.
func (m *member) setAddress(address string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.address != address {
		m.address, m.known = address, false
		m.dropSpares()
	}
}

// state reports whether an endpoint is reachable. known is false until the first attempt has ended.
func (m *member) state(endpoint string) (known, up bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.known, m.up && m.open[endpoint]
}

func (m *member) isUp() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.up
}

// problem returns why the relay is unreachable, and since when. The error is nil if it is reachable.
func (m *member) problem() (address string, since time.Time, why error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.up || !m.known {
		return m.address, time.Time{}, nil
	}
	return m.address, m.since, m.failure
}

// watch receives updates from the member's relay, and reconnects, until close.
func (m *member) watch() {
	pause, cuts := retry.Backoff{First: firstRetry, Most: lastRetry}, 0
	for m.ctx.Err() == nil {
		received, err := m.readUpdates()
		if m.ctx.Err() != nil {
			return
		}
		switch {
		case received:
			pause.Reset() // the relay may have handed over to a new process
			cuts = 0
		case isCut(err) && cuts < maxCuts:
			cuts++ // the same, before the first update
		default:
			m.markDown(err)
		}
		if pause.Wait(m.ctx) != nil {
			return
		}
	}
}

// markDown records that the relay is unreachable.
func (m *member) markDown(err error) {
	m.mu.Lock()
	changed := m.up || !m.known
	if changed {
		m.since = time.Now()
	}
	if m.up {
		go m.awaitMachine(m.address)
	}
	m.known, m.up, m.failure = true, false, err
	m.dropSpares()
	m.mu.Unlock()
	if changed {
		m.changed(nil)
	}
}

// readUpdates receives updates until the connection ends, and reports whether it received any.
func (m *member) readUpdates() (received bool, err error) {
	conn, err := m.dial(m.ctx)
	if err != nil {
		return false, err
	}
	stop := context.AfterFunc(m.ctx, func() { _ = conn.NetConn().Close() })
	m.setWatchConn(conn.NetConn())
	defer func() {
		stop()
		m.setWatchConn(nil)
		_ = conn.NetConn().Close()
	}()
	isQuick := m.hasUrgent()
	if err := conn.send(request{Watch: true, Quick: isQuick, Changes: true}); err != nil {
		return false, err
	}
	for {
		var u update
		if err := errors.Join(conn.SetReadDeadline(time.Now().Add(maxSilence)), conn.receive(&u)); err != nil {
			var late net.Error
			if errors.As(err, &late) && late.Timeout() {
				return false, fmt.Errorf("no update for %s", maxSilence)
			}
			return received, err
		}
		received = true
		m.applyUpdate(u)
		if isQuick != m.hasUrgent() {
			return true, nil // the next connection asks for the other interval
		}
	}
}

// setWatchConn sets the connection that receives updates.
func (m *member) setWatchConn(conn net.Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.watchConn = conn
}

// applyUpdate records the endpoints that the member's relay reports.
func (m *member) applyUpdate(u update) {
	m.mu.Lock()
	changed := !m.up || u.Open != nil
	m.known, m.up, m.failure = true, true, nil
	m.heard, m.isQuick = time.Now(), u.Quick
	if u.Open != nil {
		m.open = make(map[string]bool, len(*u.Open))
		for _, id := range *u.Open {
			m.open[id] = true
		}
	}
	for _, id := range u.Opened {
		m.open[id] = true
	}
	for _, id := range u.Closed {
		delete(m.open, id)
	}
	m.fillSpares()
	m.mu.Unlock()
	if changed {
		m.changed(nil)
	} else if ids := slices.Concat(u.Opened, u.Closed); len(ids) > 0 {
		m.changed(ids)
	}
}

func (m *member) dial(ctx context.Context) (*wire, error) {
	m.mu.Lock()
	address := m.address
	m.mu.Unlock()
	if address == "" {
		return nil, errors.New("the node has no relay")
	}
	config, err := m.trust.client(m.node)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	raw, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	m.countAttempt(err == nil)
	if err != nil {
		return nil, err
	}
	limitUnacknowledged(raw)
	conn := tls.Client(socket.New(raw.(*net.TCPConn)), config)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, err
	}
	return newWire(conn), nil
}

func (m *member) countAttempt(isConnected bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unconnected++
	if isConnected {
		m.hasConnected = true
		m.unconnected = 0
	}
}

// isBlocked reports whether the port of the relay behaves as it does behind a firewall.
func (m *member) isBlocked() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.hasConnected || m.unconnected >= blockedAfter
}

// isCut reports whether a connection was closed before the answer. A relay that hands over to a new process closes idle
// connections, perhaps just after a request was sent. The next connection reaches the new process.
func isCut(err error) bool {
	for _, end := range []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE} {
		if errors.Is(err, end) {
			return true
		}
	}
	return false
}

// stream opens a stream to an instance. If it fails, no bytes of the client have reached the instance, so a retry is
// safe.
func (m *member) stream(ctx context.Context, r request) (*wire, error) {
	for cuts := 0; ; {
		conn, fresh := m.takeSpare(), false
		if conn == nil {
			var err error
			conn, err = m.dial(ctx)
			if err != nil {
				cuts++
				if cuts < maxCuts && errors.Is(err, context.DeadlineExceeded) && m.isUp() {
					continue // the relay is busy, not down: it still sends updates
				}
				return nil, err
			}
			fresh = true
		}
		var answer reply
		err := errors.Join(conn.SetDeadline(time.Now().Add(dialTimeout+time.Second)), conn.send(r))
		if err == nil {
			err = conn.receive(&answer)
		}
		if err == nil && answer.Error == "" {
			err = conn.SetDeadline(time.Time{})
			return conn, err
		}
		if err == nil {
			m.returnSpare(conn)
			return nil, fmt.Errorf("%w: %s", errRefused, answer.Error)
		}
		_ = conn.NetConn().Close()
		if fresh {
			cuts++
		}
		if ctx.Err() != nil || fresh && (!isCut(err) || cuts == maxCuts) {
			return nil, err
		}
		// The other end had closed the spare connection: use another one.
	}
}

// takeSpare returns the newest spare, or nil.
func (m *member) takeSpare() *wire {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.fillSpares()
	for len(m.spares) > 0 {
		s := m.spares[len(m.spares)-1]
		m.spares = m.spares[:len(m.spares)-1]
		if time.Since(s.since) < spareLifetime {
			return s.wire
		}
		_ = s.NetConn().Close()
	}
	return nil
}

// returnSpare keeps a connection for the next stream.
func (m *member) returnSpare(w *wire) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() != nil || !m.up || len(m.spares) >= maxSpares || w.SetDeadline(time.Time{}) != nil {
		_ = w.NetConn().Close()
		return
	}
	m.spares = append(m.spares, spare{w, time.Now()})
}

// fillSpares closes expired spares and opens new ones in the background. m.mu must be held.
func (m *member) fillSpares() {
	fresh := m.spares[:0]
	for _, s := range m.spares {
		if time.Since(s.since) < spareLifetime {
			fresh = append(fresh, s)
			continue
		}
		_ = s.NetConn().Close()
	}
	m.spares = fresh
	if m.filling || !m.up || len(m.spares) >= minSpares {
		return
	}
	m.filling = true
	go func() {
		for m.addSpare() {
		}
	}()
}

// addSpare opens one spare. It returns true if another one is needed.
func (m *member) addSpare() bool {
	conn, err := m.dial(m.ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil && (m.ctx.Err() != nil || !m.up) {
		_ = conn.NetConn().Close()
		err = net.ErrClosed
	}
	if err == nil {
		m.spares = append(m.spares, spare{conn, time.Now()})
	}
	m.filling = err == nil && len(m.spares) < minSpares
	return m.filling
}
