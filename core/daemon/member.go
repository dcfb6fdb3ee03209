package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/platform/identity/credentials"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/raftstore"
	"github.com/instarhq/instar/raftstore/forward"
)

// member has the additional parts of a node in a cluster with several nodes.
type member struct {
	node        string
	address     string // address for other members
	log         hclog.Logger
	credentials *credentials.Store
	registry    *cluster.Registry
	mesh        *mesh.Mesh
	cluster     *cluster.Cluster
	raft        *mesh.Layer
	propose     *mesh.Layer
	forwarder   *forward.Client
	transport   raft.Transport

	setup    *setup
	begins   string     // what the node starts with; empty: it waits for a command
	choosing sync.Mutex // held while the node becomes a member

	mu      sync.Mutex
	record  *cluster.Record // nil: not a member yet
	waiting string          // what the node waits for; empty: it is ready
	founded chan founding   // result of starting a new cluster

	restored chan core.Receipt // result of a restore that starts a new cluster
}

// founding is the result of starting a new cluster.
type founding struct {
	joined core.Joined
	err    error
}

// openMember reads the stored membership of the node, and listens at the cluster address.
func (d *Daemon) openMember(ctx context.Context) error {
	record, err := cluster.LoadRecord(d.cfg.DataDir)
	if err != nil {
		return err
	}
	if record != nil {
		if err := record.Check(d.cfg.Node, d.cfg.Cluster); err != nil {
			return err
		}
	}
	m := &member{
		node: d.cfg.Node, log: d.log, record: record, registry: cluster.NewRegistry(record), waiting: "its start",
		founded: make(chan founding, 1), restored: make(chan core.Receipt, 1),
	}
	m.credentials, err = d.openCredentials(record)
	if err != nil {
		return err
	}
	m.credentials.Now = d.wall.Now
	m.credentials.SetCheck(m.registry.CheckPeer)
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", d.cfg.Membership.Listen)
	if err != nil {
		return fmt.Errorf("cluster address: %w", err)
	}
	m.address, err = advertised(d.cfg.Membership.Advertise, listener.Addr())
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	config := mesh.Config{
		Node: d.cfg.Node, Credentials: m.credentials, Resolve: m.resolve, Members: m.registry.Nodes,
		Logger: d.log.Named("mesh"),
	}
	if record != nil {
		config.IPs = record.IPs
	}
	m.mesh = mesh.New(listener, config)
	m.raft, m.propose = m.mesh.Protocol(mesh.Raft), m.mesh.Protocol(mesh.Propose)
	d.member, d.mesh = m, m.mesh
	return nil
}

// advertised returns the address of a listener for other nodes. If the system has chosen the port, it comes from the
// listener.
func advertised(configured string, listener net.Addr) (string, error) {
	if configured == "" {
		return listener.String(), nil
	}
	host, port, err := net.SplitHostPort(configured)
	if err != nil {
		return "", fmt.Errorf("cluster address: %w", err)
	}
	if port == "0" {
		_, port, err = net.SplitHostPort(listener.String())
		if err != nil {
			return "", fmt.Errorf("cluster address: %w", err)
		}
	}
	return net.JoinHostPort(host, port), nil
}

// resolve returns the addresses of nodes. For this node, it does not use the store, which may have an old one.
func (m *member) resolve(node string) (string, bool) {
	if node == m.node {
		return m.address, true
	}
	return m.registry.Resolve(node)
}

// store sets the configuration of a member's store.
func (m *member) store(config *raftstore.Config) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.transport = raftstore.NewTransport(raftLayer{m.raft}, config.Logger)
	config.Transport = m.transport
	m.forwarder = forward.NewClient(func(ctx context.Context, to forward.Peer) (net.Conn, error) {
		return m.propose.DialContext(ctx, to.Node)
	}, config.Logger)
	config.Forward = m.forwarder
	if m.record != nil {
		config.Cluster = m.record.Name
		config.Join = m.record.Phase == cluster.PhaseMember
	}
}

// raftLayer is the mesh's protocol for Raft. In Raft, the address of a node is its name, and the mesh knows the real
// address. So Raft's configuration stays the same when a node moves.
type raftLayer struct{ *mesh.Layer }

// Dial implements raft.StreamLayer.
func (l raftLayer) Dial(node raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return l.Layer.Dial(string(node), timeout)
}

// serveMesh starts to answer other members.
func (d *Daemon) serveMesh() {
	m := d.member
	server := &forward.Server{Handler: d.store.Handler(), Authorize: cluster.Authorize, Logger: d.log.Named("forward")}
	go func() { // until the mesh is closed, after everything that uses it
		if err := m.mesh.Serve(); err != nil {
			d.cancel(err)
		}
	}()
	d.background("forwarding", func(ctx context.Context) error { return acceptAll(ctx, m.propose, server) })
}

// acceptAll handles the store's requests of other nodes.
func acceptAll(ctx context.Context, layer *mesh.Layer, server *forward.Server) error {
	var group sync.WaitGroup
	defer group.Wait()
	stop := context.AfterFunc(ctx, func() { _ = layer.Close() })
	defer stop()
	for {
		conn, err := layer.Accept()
		if err != nil {
			return err
		}
		peer := conn.(*mesh.Conn).Peer.Node
		group.Go(func() {
			if err := server.Serve(ctx, conn, peer); err != nil && ctx.Err() == nil {
				server.Logger.Debug("connection ended", "node", peer, "error", err)
			}
		})
	}
}

func (m *member) close() error {
	m.mu.Lock()
	transport, isOpened := m.transport.(raft.WithClose)
	m.mu.Unlock()

	// A store that was refused has not closed its transport. That would log an error about the closed mesh, and so hide
	// the advice in the last line of the log.
	if isOpened {
		_ = transport.Close() // it always returns nil, also the second time
	}
	return m.mesh.Close()
}

func (m *member) wait(what string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waiting = what
}

func (m *member) waits() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.waiting
}

// Member reports whether the node belongs to a cluster with several nodes.
func (d *Daemon) Member() bool { return d.member != nil }

// ClusterAddress returns this node's address for other members; empty: none.
func (d *Daemon) ClusterAddress() string {
	if d.member == nil {
		return ""
	}
	return d.member.address
}
