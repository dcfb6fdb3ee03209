package mesh

import (
	"container/list"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"

	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/platform/ratelimit"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// Credentials are this node's certificate and the CAs that it trusts; core/platform/identity/credentials implements it.
// Call Recheck when they have changed.
type Credentials interface {
	// Server returns the configuration for connections from members, and Joining for those from machines that join.
	Server(alpn ...string) *tls.Config
	Joining(alpn ...string) *tls.Config
	// Client returns the configuration for connections to a member.
	Client(node string, alpn ...string) *tls.Config
	// VerifyPeer verifies the peer's certificate after a handshake: chain, time, usage, revocation, membership.
	VerifyPeer(state tls.ConnectionState, usage x509.ExtKeyUsage) (identity.Peer, error)
}

// Limits bound what other machines can cost this node. Zero values mean the defaults.
type Limits struct {
	Handshake    time.Duration // timeout of a handshake, incoming or outgoing; default 5s
	Pending      int           // incoming handshakes at a time; one more closes another; default 256
	ConnsPerPeer int           // incoming connections of one node; default 512
	JoiningConns int           // incoming connections of machines that join, which have no certificate; default 32
	Queue        int           // accepted connections that wait for a protocol's handler; default 64
	// Settle is how long a link must fail before Detours has it, and work before it is used again; default 30s.
	Settle time.Duration
}

// Config is what a mesh needs.
type Config struct {
	Node        string
	Credentials Credentials
	// Resolve returns the address of a node; false: not known.
	Resolve func(node string) (address string, known bool)
	// Members returns the names of all members, in a new slice; nil: none are known.
	Members func() []string
	// IPs has the last known IP of host names, as Hosts has told it to an earlier process.
	IPs      map[string]netip.Addr
	Resolver *net.Resolver // nil: that of the machine
	Limits   Limits
	Logger   hclog.Logger
}

// Mesh is a node's side of the cluster's connections. Make one with New, register protocols and
// handlers, then Serve.
type Mesh struct {
	cfg        Config
	log        hclog.Logger
	perSubject *ratelimit.Limiter // of warnings, see warn
	warnings   *rate.Limiter      // of all of them
	listener   net.Listener
	ctx        context.Context // ends with Close
	cancel     context.CancelFunc
	group      sync.WaitGroup

	hosts        *hostCache
	pathsChanged chan struct{}

	mux    *http.ServeMux
	server *http.Server
	client *http.Client

	mu      sync.Mutex
	closed  bool
	layers  map[string]*Layer
	pending *list.List // of newcomer, oldest first
	conns   map[*Conn]struct{}
	perPeer map[string]int    // incoming connections by node
	routes  map[string]*route // by node
}

// New makes a mesh of a listener, which the mesh closes. It accepts connections from Serve on.
func New(listener net.Listener, cfg Config) *Mesh {
	cfg.Limits = cfg.Limits.withDefaults()
	if cfg.Members == nil {
		cfg.Members = func() []string { return nil }
	}
	m := &Mesh{
		cfg: cfg, log: cfg.Logger, perSubject: ratelimit.New(rate.Every(warnEvery), 1, time.Now),
		warnings: rate.NewLimiter(100, 1000),
		listener: listener, mux: http.NewServeMux(), hosts: newHostCache(cfg.IPs),
		layers: map[string]*Layer{}, pending: list.New(), conns: map[*Conn]struct{}{}, perPeer: map[string]int{},
		routes: map[string]*route{}, pathsChanged: make(chan struct{}, 1),
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.server, m.client = m.newServer(), m.newClient()
	return m
}

func (l Limits) withDefaults() Limits {
	if l.Handshake == 0 {
		l.Handshake = 5 * time.Second
	}
	if l.Settle == 0 {
		l.Settle = 30 * time.Second
	}
	for limit, value := range map[*int]int{&l.Pending: 256, &l.ConnsPerPeer: 512, &l.JoiningConns: 32, &l.Queue: 64} {
		if *limit == 0 {
			*limit = value
		}
	}
	return l
}

// Addr returns the address of the listener.
func (m *Mesh) Addr() net.Addr { return m.listener.Addr() }

// Node returns this node's name.
func (m *Mesh) Node() string { return m.cfg.Node }

// Serve accepts connections until Close. Register the protocols before.
func (m *Mesh) Serve() error {
	rpc := m.Protocol(RPC)
	m.group.Go(func() { _ = m.server.Serve(rpc) }) // ends when Close stops the layer
	detours := m.Protocol(detour)
	m.group.Go(func() { m.serveDetours(detours) })
	m.group.Go(m.watchStalls)
	pause := retry.Backoff{First: 5 * time.Millisecond, Most: time.Second}
	for {
		conn, err := m.listener.Accept()
		if err != nil {
			if m.isClosed() {
				return nil
			}
			if errors.Is(err, net.ErrClosed) {
				return fmt.Errorf("cluster address %s: %w", m.Addr(), err)
			}
			// Too many open files, or a connection that the client closed at once: both pass.
			m.warn("accept", "cannot accept a connection", "error", err)
			_ = pause.Wait(m.ctx) // after Close, the next Accept ends the loop
			continue
		}
		pause.Reset()
		m.accept(conn)
	}
}

// closeGrace is the time that Close gives requests in flight.
const closeGrace = time.Second

// Close gives requests in flight a second to finish, closes every connection, and returns when all goroutines of the
// mesh have ended.
func (m *Mesh) Close() error {
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		return nil
	}
	m.closed = true
	m.mu.Unlock()
	err := m.listener.Close()
	ctx, cancel := context.WithTimeout(context.Background(), closeGrace)
	_ = m.server.Shutdown(ctx) // the rest is closed below
	cancel()
	m.cancel()
	_ = m.server.Close() // the connections are closed below, too
	m.client.CloseIdleConnections()
	m.mu.Lock()
	for _, layer := range m.layers {
		layer.stop()
	}
	for e := m.pending.Front(); e != nil; e = e.Next() {
		_ = e.Value.(net.Conn).Close()
	}
	conns := m.allConns()
	m.mu.Unlock()
	for _, c := range conns {
		c.closeNow()
	}
	m.group.Wait()
	return err
}

// Recheck verifies the peers of all connections again, and closes those that are refused now. Call it when certificates
// are revoked and when a member is removed.
func (m *Mesh) Recheck() {
	m.mu.Lock()
	conns := m.allConns()
	m.mu.Unlock()
	for _, c := range conns {
		if c.Peer.Node == "" {
			continue
		}
		if _, err := m.cfg.Credentials.VerifyPeer(c.state, c.usage()); err != nil {
			m.warn(c.Peer.Node, "closing a connection whose certificate is refused now", "node", c.Peer.Node, "error", err)
			c.closeNow()
		}
	}
}

func (m *Mesh) isClosed() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.closed
}

// warnEvery is the least time between two warnings about one subject.
const warnEvery = 10 * time.Second

// warn logs a warning about a subject, such as an address, unless it has logged one less than warnEvery ago. The number
// of all warnings is limited, too. Otherwise machines that are refused again and again could fill the disk.
func (m *Mesh) warn(subject, message string, args ...any) {
	wait, suppressed := m.perSubject.Count(subject)
	if wait > 0 || !m.warnings.Allow() {
		return
	}
	if suppressed > 0 {
		args = append(args, "not_logged_before", suppressed)
	}
	m.log.Warn(message, args...)
}

// allConns returns all connections; the lock is held.
func (m *Mesh) allConns() []*Conn {
	out := make([]*Conn, 0, len(m.conns))
	for c := range m.conns {
		out = append(out, c)
	}
	return out
}
