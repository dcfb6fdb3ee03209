package daemon

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/feature/backup/restore"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/server"
	"github.com/instarhq/instar/core/server/clusterapi"
	"github.com/instarhq/instar/sdk/textfile"
)

// startSetup serves the socket. Before the node is a member, it accepts only the commands to start or join a cluster.
func (d *Daemon) startSetup(ctx context.Context) (err error) {
	d.member.begins, err = d.beginsWith()
	if err != nil {
		return err
	}
	choice := &setup{daemon: d, chosen: make(chan *cluster.Record, 1)}
	d.member.setup = choice
	joining := clusterapi.Setup{
		Node: d.cfg.Node, Version: d.cfg.Version, Waiting: d.member.waits, Init: choice.init, Join: choice.join,
	}
	handler, err := server.NewSetup(server.SetupConfig{
		Routes: slices.Concat(joining.Routes(), restore.Routes(choice.restore)),
		Node:   d.cfg.Node, Waiting: d.member.waits, Logger: d.log,
	})
	if err != nil {
		return err
	}
	d.api.set(handler)
	return d.serveSocket(ctx, &d.api)
}

// setup is the choice between starting a cluster and joining one. It is made once.
type setup struct {
	daemon *Daemon
	chosen chan *cluster.Record
}

// init starts a cluster, and returns when it has started.
func (s *setup) init(ctx context.Context, name string) (core.Joined, error) {
	m := s.daemon.member
	if name == "" {
		name = s.daemon.cfg.Cluster
	}
	if name == "" {
		name = "main"
	}
	if err := core.CheckName("cluster", name); err != nil {
		return core.Joined{}, err
	}
	if configured := s.daemon.cfg.Cluster; configured != "" && configured != name {
		return core.Joined{}, core.Errorf(core.CodeInvalid, "the configuration names the cluster %q, not %q",
			configured, name)
	}
	record := &cluster.Record{Phase: cluster.PhaseFounding, Node: s.daemon.cfg.Node, Name: name}
	err := m.choose(record, func() error {
		if err := s.daemon.checkStoreIsNotLost(); err != nil {
			return err
		}
		return record.Save(s.daemon.cfg.DataDir)
	})
	if err != nil {
		return core.Joined{}, err
	}
	s.chosen <- record
	select {
	case out := <-m.founded:
		m.founded <- out
		return out.joined, out.err
	case <-ctx.Done():
		return core.Joined{}, ctx.Err()
	case <-s.daemon.ctx.Done():
		return core.Joined{}, core.Errorf(core.CodeUnavailable, "instard ends: %w", context.Cause(s.daemon.ctx))
	}
}

// join becomes a member with a token.
func (s *setup) join(ctx context.Context, token string) (core.Joined, error) {
	m := s.daemon.member
	var joined core.Joined
	var record *cluster.Record
	err := m.choose(nil, func() (err error) {
		joined, record, err = cluster.Join(ctx, cluster.JoinConfig{
			Token: strings.TrimSpace(token), Node: s.daemon.cfg.Node, Address: m.address, API: apiNames(&s.daemon.cfg),
			Version: s.daemon.cfg.Version, Level: s.daemon.cfg.level(), DataDir: s.daemon.cfg.DataDir,
			Credentials: m.credentials,
		})
		if err == nil {
			m.record = record
		}
		return err
	})
	if err != nil {
		return core.Joined{}, err
	}
	if name := s.daemon.cfg.Cluster; name != "" && name != joined.Cluster {
		s.daemon.log.Warn("the configuration names another cluster than the one that was joined", "configured", name,
			"joined", joined.Cluster)
	}
	s.chosen <- record
	return joined, nil
}

// choose makes the choice. Only one attempt runs at a time.
func (m *member) choose(record *cluster.Record, do func() error) error {
	m.choosing.Lock()
	defer m.choosing.Unlock()
	if m.begins != "" {
		return core.Errorf(core.CodeUnavailable, "node %q is starting with %s", m.node, m.begins)
	}
	if m.record != nil {
		return core.Errorf(core.CodeConflict, "node %q is becoming a member of the cluster %q already", m.node, m.record.Name)
	}
	if err := do(); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if record != nil {
		m.record = record
	}
	return nil
}

// tokenEvery is the interval at which the file with a join token is checked, and a failed join is repeated.
const tokenEvery = 5 * time.Second

// beginsWith describes what the data directory has for the start of the node; empty: nothing, so it waits for a
// command.
func (d *Daemon) beginsWith() (string, error) {
	if d.member.record != nil {
		return "its store", nil
	}
	if d.dir.HasStore() {
		return "a store of its own", nil // a single node, which can become the first one of a cluster
	}
	if request, err := restore.Pending(d.dir); err != nil || request != nil {
		return "a restore", err
	}
	return "", nil
}

// awaitMembership waits until the node is a member, or starts a cluster.
func (d *Daemon) awaitMembership(ctx context.Context) error {
	m := d.member
	if m.begins != "" {
		m.wait(m.begins)
		return nil
	}
	m.wait("instar cluster init, or instar cluster join TOKEN")
	d.log.Info("this node is not a member of a cluster yet: it waits for `instar cluster init` or `instar cluster "+
		"join TOKEN`", "socket", d.cfg.Socket)
	if d.cfg.AwaitsMembership != nil {
		d.cfg.AwaitsMembership()
	}
	if d.cfg.Membership.JoinTokenFile != "" {
		m.wait("a join with the token in " + d.cfg.Membership.JoinTokenFile)
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		go d.joinByFile(ctx)
	}
	select {
	case record := <-m.setup.chosen:
		m.registry.AddRecord(record)
		m.wait("the state of the cluster " + record.Name)
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-d.ctx.Done():
		return context.Cause(d.ctx)
	}
}

// joinByFile joins with the token in a file. It retries until it succeeds, or the node has become a member in another
// way.
func (d *Daemon) joinByFile(ctx context.Context) {
	tick := time.NewTicker(tokenEvery)
	defer tick.Stop()
	for {
		token, err := textfile.Read(d.cfg.Membership.JoinTokenFile)
		if err == nil {
			_, err = d.member.setup.join(ctx, string(token))
		}
		if err == nil || ctx.Err() != nil {
			return
		}
		d.log.Warn("cannot join with the token of the file, retrying", "file", d.cfg.Membership.JoinTokenFile, "error", err)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// identityEvery is the interval at which a new member checks whether it has the state of its cluster.
const identityEvery = 20 * time.Millisecond

// awaitIdentity waits until a new member has the state of its cluster, because the next parts need the identity.
func (d *Daemon) awaitIdentity(ctx context.Context) error {
	tick := time.NewTicker(identityEvery)
	defer tick.Stop()
	if d.store.ClusterID() == "" && datadir.HasNode(d.dir.Path()) {
		defer d.member.wait(d.member.waits())
		d.member.wait("a leader that sends it the store, which this node has lost. If no other voter is left, run " +
			"`instard cluster recover` on a worker, or restore a backup")
	}
	for d.store.ClusterID() == "" {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		case <-d.ctx.Done():
			return context.Cause(d.ctx)
		}
	}
	if r := d.member.record; r != nil && r.ID != "" && r.ID != d.store.ClusterID() {
		return core.Errorf(core.CodeCorrupt, "the store is of cluster %s, the node is a member of %s",
			d.store.ClusterID(), r.ID).
			WithHint("the store is from another data directory: %s", adviseToFetch(d.dir.File("store"), "foreign"))
	}
	return nil
}

// startCluster starts the node's membership, and a new cluster if that was requested.
func (d *Daemon) startCluster(ctx context.Context) (err error) {
	m := d.member
	m.cluster, err = cluster.New(cluster.Config{
		Node: d.cfg.Node, Address: m.address, Peers: d.cfg.Membership.Peers, API: apiNames(&d.cfg),
		Version: d.cfg.Version, DataDir: d.cfg.DataDir,
		State: d.state, Raft: raftMembers{d.store}, Mesh: m.mesh, Credentials: m.credentials, Registry: m.registry,
		Record:    m.record,
		DeadAfter: d.cfg.Membership.DeadAfter, NodeGrace: d.cfg.Membership.NodeGrace, Level: d.cfg.level(),
		Now: d.wall.Now, Logger: d.log, LeavingData: planning.LeavingData,
		CloseTraffic: d.departure().Close, CheckAddress: d.checkAddress,
		Artifacts: d.copies.Verified,
	})
	if err != nil {
		return err
	}
	if address := m.cluster.FindOriginal(ctx); address != "" {
		return d.dir.RefuseClone(d.cfg.Node, address)
	}
	if m.record != nil && m.record.Phase == cluster.PhaseFounding {
		ctx := identity.WithPrincipal(ctx, "local")
		joined, err := m.cluster.Init(ctx, core.Meta{Principal: identity.Principal(ctx)})
		m.founded <- founding{joined, err}
		if err != nil {
			return err
		}
	}
	d.background("membership", m.cluster.Run)
	d.background("address", func(ctx context.Context) error {
		address, err := m.cluster.AwaitSuccessor(ctx)
		if err != nil {
			return err
		}
		return d.dir.RefuseClone(d.cfg.Node, address)
	})
	d.background("departure", func(ctx context.Context) error {
		select {
		case <-m.cluster.Left():
			return ErrLeft
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	return nil
}

// ErrLeft ends the daemon of a node that has left its cluster. It is not a failure.
var ErrLeft = errors.New(
	"this node has left the cluster; its data directory cannot start again (instard teardown ends what still runs)")

// apiNames returns the names and addresses at which clients reach the API.
func apiNames(c *Config) []string {
	if c.Listen == "" {
		return nil
	}
	return []string{c.Listen}
}

// catchUp waits until the replica has everything that was committed before the start of the node.
func (d *Daemon) catchUp(ctx context.Context) error {
	for {
		one, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := d.current(one)
		cancel()
		if err == nil {
			d.member.wait("")
			<-ctx.Done()
			return ctx.Err()
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		d.member.wait(fmt.Sprintf("the state of the cluster (%v)", err))
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
