package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/observe/diagnostics"
	"github.com/instarhq/instar/core/observe/telemetry"
	"github.com/instarhq/instar/core/platform/identity/ca"
	"github.com/instarhq/instar/raftstore"
	"github.com/instarhq/instar/raftstore/forward"
)

// startMetrics listens at the configured address for Prometheus. It needs no credentials, and serves only metrics and
// probes.
func (d *Daemon) startMetrics(ctx context.Context) error {
	if d.cfg.Metrics == "" {
		return nil
	}
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", d.cfg.Metrics)
	if err != nil {
		return fmt.Errorf("metrics address: %w", err)
	}
	d.metrics = listener
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", d.telemetry.Handler())
	mux.Handle("GET /livez", &d.api)
	mux.Handle("GET /readyz", &d.api)
	d.scrapes = &http.Server{
		Handler: mux, ReadHeaderTimeout: 10 * time.Second, WriteTimeout: time.Minute, IdleTimeout: 2 * time.Minute,
		MaxHeaderBytes: 64 << 10,
		ErrorLog:       d.log.Named("http").StandardLogger(nil),
	}
	go func() {
		if err := d.scrapes.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			d.cancel(fmt.Errorf("metrics on %s: %w", listener.Addr(), err))
		}
	}()
	return nil
}

func (d *Daemon) stopMetrics() error {
	if d.scrapes == nil {
		return nil
	}
	return d.scrapes.Close()
}

// MetricsAddress returns the address for Prometheus without credentials; nil: none.
func (d *Daemon) MetricsAddress() net.Addr {
	if d.metrics == nil {
		return nil
	}
	return d.metrics.Addr()
}

// startTelemetry starts to collect the metrics of the running parts.
func (d *Daemon) startTelemetry(context.Context) error {
	d.background("outcomes", func(ctx context.Context) error {
		return d.telemetry.Follow(ctx, d.state, d.store.IsLeader)
	})
	d.telemetry.Attach(telemetry.Sources{
		Store: d.storeFigures, View: d.state.View, Leads: d.store.IsLeader, Ready: d.waits, Drivers: d.driverFigures,
		Look: d.beats.tracker.Look, Acknowledged: d.beats.client.Acknowledged, Certificates: d.certificates,
		Streams: d.streamFigures, Loops: d.loops.Figures, Copies: d.heldCopies,
	})
	return nil
}

func (d *Daemon) stopTelemetry() error {
	d.telemetry.Detach()
	return nil
}

// waits describes what the node waits for before it is ready; empty: it is ready.
func (d *Daemon) waits() string {
	if d.member != nil {
		if waiting := d.member.waits(); waiting != "" {
			return waiting
		}
	}
	if d.leader() == "" {
		return "a leader"
	}
	return ""
}

func (d *Daemon) storeFigures() telemetry.Store {
	s := d.store.Stats()
	return telemetry.Store{
		State: s.State, Leader: s.Leader, Term: s.Term, Voters: s.Voters, Nonvoters: s.Nonvoters, Silent: s.Silent,
		LogFirst: s.LogFirst, LogLast: s.LogLast, Committed: s.Committed, Applied: s.Applied, Durable: s.Durable,
		Records: s.Seq, Objects: s.Objects, Queued: s.Queued, QueuedBytes: s.QueuedBytes, Refused: s.Refused,
		Pending:   s.Pending,
		FileBytes: s.FileBytes, LogBytes: s.LogBytes,
	}
}

func (d *Daemon) driverFigures() []telemetry.Driver {
	targets := d.host.Figures()
	out := make([]telemetry.Driver, len(targets))
	for i, t := range targets {
		out[i] = telemetry.Driver{Target: t.Target, Launches: t.Launches, Failures: t.Failures}
	}
	return out
}

// certificates returns when the certificates of this node and of the authorities expire.
func (d *Daemon) certificates() map[string]time.Time {
	out := map[string]time.Time{}
	if d.member == nil {
		return out
	}
	if leaf := d.member.credentials.Leaf(); leaf != nil {
		out["node"] = leaf.NotAfter
	}
	authorities, _ := ca.ParseBundle(d.member.credentials.Bundle()...) // they were parsed before
	for _, cert := range authorities {
		if cert.NotAfter.After(out["ca"]) {
			out["ca"] = cert.NotAfter
		}
	}
	return out
}

// measuredStore counts the writes of this node's parts.
type measuredStore struct {
	*raftstore.Store
	telemetry *telemetry.Telemetry
}

// Propose implements core.Proposer.
func (m measuredStore) Propose(ctx context.Context, txn core.Txn) (core.Receipt, error) {
	began := time.Now()
	receipt, err := m.Store.Propose(ctx, txn)
	m.telemetry.Proposed(time.Since(began), err)
	return receipt, err
}

// measuredForwarder counts the store's requests to the leader.
type measuredForwarder struct {
	raftstore.RecordForwarder
	telemetry *telemetry.Telemetry
}

// Propose implements raftstore.Forwarder.
func (m measuredForwarder) Propose(ctx context.Context, to forward.Peer, record []byte) (forward.Answer, error) {
	answer, err := m.RecordForwarder.Propose(ctx, to, record)
	m.telemetry.StoreForwarded("propose", err)
	return answer, err
}

// ReadIndex implements raftstore.Forwarder.
func (m measuredForwarder) ReadIndex(ctx context.Context, to forward.Peer) (uint64, error) {
	seq, err := m.RecordForwarder.ReadIndex(ctx, to)
	m.telemetry.StoreForwarded("read_index", err)
	return seq, err
}

// writeDiagnostics writes the diagnostics of this node.
func (d *Daemon) writeDiagnostics(ctx context.Context, w io.Writer) error {
	c := &d.cfg
	node := diagnostics.Node{
		Name: c.Node, Version: c.Version, Level: c.level(), Waiting: d.waits, Config: map[string]any{
			"data_dir": c.DataDir, "node": c.Node, "cluster": c.Cluster, "labels": c.Labels,
			"plugin_dirs": c.PluginDirs, "dev": c.AutoLock,
			"socket": c.Socket, "listen": c.Listen, "metrics": c.Metrics, "membership": c.Membership,
		},
		Dir: d.dir, State: d.state, Store: d.store, Host: d.host, Gatherer: d.telemetry.Gatherer(), LogTail: c.LogTail,
		Stats:   func() any { return d.store.Stats() },
		Members: func(ctx context.Context) (any, error) { return d.store.Members(ctx) },
	}
	if d.member != nil {
		node.Cluster = d.member.cluster.Status
	}
	return node.Write(ctx, w)
}

func (d *Daemon) streamFigures() map[string]telemetry.Stream {
	all := map[string]telemetry.Stream{}
	for name, f := range d.features.AuditLog.Progress.Streams() {
		all[name] = telemetry.Stream(f)
	}
	return all
}
