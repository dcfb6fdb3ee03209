package raftstore

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/instarhq/instar/raftstore/forward"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/sdktest"
)

// network connects test nodes over loopback TCP, and can block each direction between two nodes.
type network struct {
	mu      sync.Mutex
	changed chan struct{}
	blocked map[way]bool
	delay   map[way]time.Duration
	largest map[string]int    // by sender: the size above which a write never arrives
	raft    map[string]string // the address of each node's Raft listener
	forward map[string]string
}

type way struct{ from, to string }

func newNetwork() *network {
	return &network{
		changed: make(chan struct{}), blocked: map[way]bool{}, delay: map[way]time.Duration{},
		largest: map[string]int{}, raft: map[string]string{}, forward: map[string]string{},
	}
}

func (n *network) set(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
	close(n.changed)
	n.changed = make(chan struct{})
}

// cut blocks the messages between two nodes in one direction. Sent data waits, as with TCP.
func (n *network) cut(from, to string) { n.set(func() { n.blocked[way{from, to}] = true }) }

func (n *network) heal() { n.set(func() { clear(n.blocked); clear(n.delay); clear(n.largest) }) }

// dropLarge lets only the small messages of a node pass, like a link with a wrong MTU.
func (n *network) dropLarge(from string, largest int) { n.set(func() { n.largest[from] = largest }) }

func (n *network) isTooLarge(from string, size int) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	largest, isLimited := n.largest[from]
	return isLimited && size > largest
}

func (n *network) slow(from, to string, by time.Duration) {
	n.set(func() { n.delay[way{from, to}] = by })
}

func (n *network) state(w way) (blocked bool, delay time.Duration, changed <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.blocked[w], n.delay[w], n.changed
}

// pass waits until messages in this direction are allowed.
func (n *network) pass(w way, deadline time.Time, closed <-chan struct{}) error {
	for {
		blocked, delay, changed := n.state(w)
		if !blocked && delay == 0 {
			return nil
		}
		var expired, slept <-chan time.Time
		if !deadline.IsZero() {
			expired = time.After(time.Until(deadline))
		}
		if !blocked {
			slept = time.After(delay)
		}
		select {
		case <-changed:
		case <-slept:
			return nil
		case <-expired:
			return os.ErrDeadlineExceeded
		case <-closed:
			return net.ErrClosed
		}
	}
}

func (n *network) dial(ctx context.Context, w way, address string) (net.Conn, error) {
	deadline, _ := ctx.Deadline()
	for _, direction := range []way{w, {w.to, w.from}} {
		if err := n.pass(direction, deadline, ctx.Done()); err != nil {
			return nil, err
		}
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	if _, err := fmt.Fprintln(conn, w.from); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return n.wrap(conn, w), nil
}

func (n *network) wrap(conn net.Conn, w way) *faultyConn {
	return &faultyConn{Conn: conn, network: n, way: w, closed: make(chan struct{})}
}

// accepted reads which node has connected.
func (n *network) accepted(conn net.Conn, node string) (*faultyConn, string, error) {
	in := bufio.NewReaderSize(&oneByte{conn}, 16)
	peer, err := in.ReadString('\n')
	if err != nil {
		return nil, "", errors.Join(err, conn.Close())
	}
	peer = strings.TrimSpace(peer)
	return n.wrap(conn, way{node, peer}), peer, nil
}

// oneByte prevents a buffered reader from reading more than the line.
type oneByte struct{ net.Conn }

func (o *oneByte) Read(data []byte) (int, error) { return o.Conn.Read(data[:1]) }

type faultyConn struct {
	net.Conn
	network *network
	way     way
	once    sync.Once
	closed  chan struct{}

	mu       sync.Mutex
	deadline time.Time
}

func (c *faultyConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

func (c *faultyConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetWriteDeadline(t), c.SetReadDeadline(t))
}

func (c *faultyConn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadline = t
	return c.Conn.SetWriteDeadline(t)
}

func (c *faultyConn) Write(data []byte) (int, error) {
	c.mu.Lock()
	deadline := c.deadline
	c.mu.Unlock()
	if err := c.network.pass(c.way, deadline, c.closed); err != nil {
		return 0, err
	}
	if c.network.isTooLarge(c.way.from, len(data)) {
		return 0, os.ErrDeadlineExceeded
	}
	return c.Conn.Write(data)
}

// layer is a node's raft.StreamLayer.
type layer struct {
	net.Listener
	network *network
	node    string
}

func (l *layer) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if wrapped, _, err := l.network.accepted(conn, l.node); err == nil {
			return wrapped, nil
		}
	}
}

func (l *layer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return l.network.dial(ctx, way{l.node, l.network.owner(string(address))}, string(address))
}

func (n *network) owner(address string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	for node, at := range n.raft {
		if at == address {
			return node
		}
	}
	return "nobody"
}

// listen opens both listeners of a node. A restarted node keeps its addresses unless moved.
func (n *network) listen(t *testing.T, node string, moved bool) (*layer, net.Listener) {
	t.Helper()
	open := func(addresses map[string]string) net.Listener {
		n.mu.Lock()
		defer n.mu.Unlock()
		address, ok := addresses[node]
		if !ok || moved {
			address = sdktest.FreeAddress(t) // no other test gets it while this node is stopped
		}
		// A child that another test starts has the node's old listener, until it executes its program.
		var listener net.Listener
		waittest.For(t, "the port of "+node+" is free", func() (err error) {
			listener, err = net.Listen("tcp", address)
			return err
		})
		addresses[node] = listener.Addr().String()
		return listener
	}
	return &layer{Listener: open(n.raft), network: n, node: node}, open(n.forward)
}

func (n *network) client(node string) *forward.Client {
	return forward.NewClient(func(ctx context.Context, to forward.Peer) (net.Conn, error) {
		n.mu.Lock()
		address := n.forward[to.Node]
		n.mu.Unlock()
		return n.dial(ctx, way{node, to.Node}, address)
	}, nil)
}

// serve answers requests at a node's forward listener until it is closed.
func (n *network) serve(listener net.Listener, node string, server *forward.Server) (wait func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var group sync.WaitGroup
	group.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				cancel()
				return
			}
			group.Go(func() {
				wrapped, peer, err := n.accepted(conn, node)
				if err == nil {
					_ = server.Serve(ctx, wrapped, peer) // ends with the connection
				}
			})
		}
	})
	return group.Wait
}
