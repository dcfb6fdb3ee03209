package raftstore

import (
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Timeouts of the transport. A node with a slow disk may answer late. A node that receives no data, or accepts no
// connection, is given up sooner.
const (
	// for a request and its response; a snapshot has the same time for each snapshotSlice
	rpcPatience    = 5 * time.Second
	writePatience  = 10 * time.Second // for one write during the transfer of a snapshot
	dialPatience   = 3 * time.Second
	snapshotSlice  = 4 << 20
	connectionPool = 3 // idle connections per peer
)

// keepAlive detects disconnected peers while no data is sent. Otherwise a follower that waits for the rest of a
// snapshot could not vote for a long time.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 5 * time.Second, Count: 3}

// NewTransport returns a transport for Config. It uses a layer that opens and accepts connections, and closes the
// layer. The layer must authenticate the peers: every connection counts as one of a member.
func NewTransport(layer raft.StreamLayer, logger hclog.Logger) raft.Transport {
	if logger == nil {
		logger = hclog.NewNullLogger()
	}
	transport := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: &boundedLayer{StreamLayer: layer}, MaxPool: connectionPool, Timeout: rpcPatience,
		Logger: limitRepeats(logger.Named("transport")), MsgpackUseNewTimeFormat: true,
	})
	transport.TimeoutScale = snapshotSlice
	return transport
}

// boundedLayer limits the duration of writes, and closes all connections when it is closed. Otherwise Raft would wait
// for silent peers.
type boundedLayer struct {
	raft.StreamLayer

	mu     sync.Mutex
	closed bool
	open   map[*boundedConn]struct{}
}

// Accept implements net.Listener.
func (l *boundedLayer) Accept() (net.Conn, error) {
	conn, err := l.StreamLayer.Accept()
	if err != nil {
		return nil, err
	}
	return l.bound(conn)
}

// Dial implements raft.StreamLayer.
func (l *boundedLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	conn, err := l.StreamLayer.Dial(address, min(timeout, dialPatience))
	if err != nil {
		return nil, err
	}
	return l.bound(conn)
}

// Close implements net.Listener.
func (l *boundedLayer) Close() error {
	err := l.StreamLayer.Close()
	l.mu.Lock()
	l.closed = true
	open := l.open
	l.open = nil
	l.mu.Unlock()
	for conn := range open {
		_ = conn.Conn.Close() // its user gets an error
	}
	return err
}

func (l *boundedLayer) bound(conn net.Conn) (net.Conn, error) {
	if tcp, ok := underlying(conn).(*net.TCPConn); ok {
		_ = tcp.SetKeepAliveConfig(keepAlive) // an ended connection returns an error at its first use
	}
	c := &boundedConn{Conn: conn, layer: l}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, errors.Join(net.ErrClosed, conn.Close())
	}
	if l.open == nil {
		l.open = make(map[*boundedConn]struct{})
	}
	l.open[c] = struct{}{}
	return c, nil
}

// underlying returns the connection below TLS.
func underlying(conn net.Conn) net.Conn {
	for {
		inner, ok := conn.(interface{ NetConn() net.Conn })
		if !ok {
			return conn
		}
		conn = inner.NetConn()
	}
}

// boundedConn limits the duration of each write. Raft sets one deadline for the transfer of a complete snapshot, which
// can be hours, and would wait that long for a disconnected peer.
type boundedConn struct {
	net.Conn
	layer *boundedLayer
	until time.Time // Raft's deadline; zero: none. Used only by the goroutine that owns the connection
}

// Close implements net.Conn.
func (c *boundedConn) Close() error {
	c.layer.mu.Lock()
	delete(c.layer.open, c)
	c.layer.mu.Unlock()
	return c.Conn.Close()
}

// SetDeadline implements net.Conn.
func (c *boundedConn) SetDeadline(until time.Time) error {
	c.until = until
	return c.Conn.SetDeadline(until)
}

// SetWriteDeadline implements net.Conn.
func (c *boundedConn) SetWriteDeadline(until time.Time) error {
	c.until = until
	return c.Conn.SetWriteDeadline(until)
}

// Write implements net.Conn.
func (c *boundedConn) Write(data []byte) (int, error) {
	soon := time.Now().Add(writePatience)
	if !c.until.IsZero() && c.until.Before(soon) {
		return c.Conn.Write(data)
	}
	if err := c.Conn.SetWriteDeadline(soon); err != nil {
		return 0, err
	}
	return c.Conn.Write(data)
}

// quietTransport makes Raft handle heartbeats in its main loop. Otherwise an idle leader that receives a heartbeat of a
// newer term would give its next entry that term, and a follower could accept an entry that no leader of the term has
// written (hashicorp/raft#695). The measured cost is zero. Its pipelines do not depend on a consumer.
type quietTransport struct {
	raft.Transport
	back  *returns
	leads func(follower) bool
}

// follower is a peer in one term of this leader.
type follower struct {
	id   raft.ServerID
	term uint64
}

// leads reports whether a Raft still replicates to a follower. r is nil while it starts.
func leads(r *raft.Raft, f follower) bool {
	if r == nil || r.State() != raft.Leader || r.CurrentTerm() != f.term {
		return false
	}
	members := r.GetConfiguration().Configuration().Servers
	return slices.ContainsFunc(members, func(s raft.Server) bool { return s.ID == f.id })
}

// AppendEntries implements raft.Transport. A request to an unreachable peer ends with an error when the peer answers a
// heartbeat. Otherwise Raft would continue its back-off of up to ten seconds after the peer has returned. It also
// ends with the term or the peer's membership, because Raft sends heartbeats for as long as the request waits.
func (t quietTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	err := t.Transport.AppendEntries(id, target, args, resp)
	heartbeat := len(args.Entries) == 0 && args.PrevLogEntry == 0 && args.PrevLogTerm == 0 && args.LeaderCommitIndex == 0

	peer := follower{id, args.Term}
	switch {
	case heartbeat && (err == nil || !t.leads(peer)):
		t.back.release(peer)
	case !heartbeat && err != nil:
		t.back.await(peer)
	}
	return err
}

// returns notifies waiting requests when a peer answers again.
type returns struct {
	end     <-chan struct{} // ends the wait
	mu      sync.Mutex
	waiting map[follower]chan struct{}
}

func (r *returns) release(peer follower) {
	r.mu.Lock()
	defer r.mu.Unlock()
	waiting := r.waiting[peer]
	if waiting != nil {
		close(waiting)
		delete(r.waiting, peer)
	}
}

func (r *returns) await(peer follower) {
	r.mu.Lock()
	waiting := r.waiting[peer]
	if waiting == nil {
		waiting = make(chan struct{})
		r.waiting[peer] = waiting
	}
	r.mu.Unlock()
	select {
	case <-waiting:
	case <-r.end:
	}
}

// AppendEntriesPipeline implements raft.Transport.
func (t quietTransport) AppendEntriesPipeline(
	id raft.ServerID, target raft.ServerAddress,
) (raft.AppendPipeline, error) {
	p, err := t.Transport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	return &restingPipeline{AppendPipeline: newDrainedPipeline(p)}, nil
}

// SetHeartbeatHandler implements raft.Transport. It ignores the handler: see above.
func (quietTransport) SetHeartbeatHandler(func(raft.RPC)) {}

// quietPreVoteTransport is a quietTransport with support for pre-votes. Raft checks for the method.
type quietPreVoteTransport struct {
	quietTransport
	raft.WithPreVote
}

// quiet wraps the transport for a Raft that ends when end is closed.
func quiet(t raft.Transport, end <-chan struct{}, leads func(follower) bool) raft.Transport {
	inner := quietTransport{t, &returns{end: end, waiting: map[follower]chan struct{}{}}, leads}
	if preVote, ok := t.(raft.WithPreVote); ok {
		return quietPreVoteTransport{inner, preVote}
	}
	return inner
}

func closeTransport(t raft.Transport) error {
	if c, ok := t.(raft.WithClose); ok {
		return c.Close()
	}
	return nil
}

// drainedPipeline receives the answers of a pipeline immediately and stores them for Raft. After a refusal Raft stops
// receiving, possibly during the next request. If the previous answer is not received, this request never ends
// (hashicorp/raft#612). Then the member gets heartbeats but no entries while this node leads, and Raft does not end at
// the shutdown.
type drainedPipeline struct {
	raft.AppendPipeline
	taken  chan raft.AppendFuture
	closed chan struct{}
	once   sync.Once
}

func newDrainedPipeline(p raft.AppendPipeline) *drainedPipeline {
	d := &drainedPipeline{AppendPipeline: p, taken: make(chan raft.AppendFuture), closed: make(chan struct{})}
	go d.drain()
	return d
}

// drain stores the answers that Raft has not received yet. These are few, because Raft sends one request after the
// other.
func (d *drainedPipeline) drain() {
	var held []raft.AppendFuture
	for {
		var next raft.AppendFuture
		var give chan<- raft.AppendFuture // nil while there is no answer to pass on
		if len(held) > 0 {
			next, give = held[0], d.taken
		}
		select {
		case answer := <-d.AppendPipeline.Consumer():
			held = append(held, answer)
		case give <- next:
			held = held[1:]
		case <-d.closed:
			return
		}
	}
}

// Consumer implements raft.AppendPipeline.
func (d *drainedPipeline) Consumer() <-chan raft.AppendFuture { return d.taken }

// Close implements raft.AppendPipeline.
func (d *drainedPipeline) Close() error {
	d.once.Do(func() { close(d.closed) })
	return d.AppendPipeline.Close()
}
