package daemon

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"

	"github.com/instarhq/instar/core/daemon/features"
	"github.com/instarhq/instar/core/deploy/analyses"
	"github.com/instarhq/instar/core/node/output"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/server"
)

func (d *Daemon) startAPI(ctx context.Context) error {
	handler, err := d.handler()
	if err != nil {
		return err
	}
	d.api.set(handler)
	if err := d.serveSocket(ctx, handler); err != nil {
		return err
	}
	if err := d.startTCP(ctx, handler, nil); err != nil {
		return errors.Join(err, d.server.Stop())
	}
	return nil
}

// startMemberAPI serves the complete API from now on: at the socket, at the API address, and for requests that other
// members forward.
func (d *Daemon) startMemberAPI(ctx context.Context) error {
	config, err := d.apiConfig()
	if err != nil {
		return err
	}
	forwarding := d.forwarding()
	config.Membership, config.Ready, config.Leader = d.member.cluster, d.member.waits, d.leader
	logs := &output.Source{Node: d.cfg.Node, State: d.state, Host: d.host, Archive: d.archive(), Mesh: d.member.mesh}
	logs.Serve()
	config.Logs, config.Ended, config.Terminals = logs, logs, logs
	config.VerifyClient = d.member.credentials.VerifyClient
	config.SignClient = d.member.cluster.SignClient
	config.Forward = forwarding.LeaderOnly
	config.Observer = nil // each request is counted at the node that received it from the client
	d.peers().Serve(server.New(config))
	config.Forward, config.Observer = forwarding.Handler, d.telemetry
	handler := withConsole(server.New(config))
	secure := d.member.credentials.API("h2", "http/1.1")
	secure.GetConfigForClient = d.cfg.Console.configFor
	if err := d.startTCP(ctx, handler, secure); err != nil {
		return err
	}
	d.api.set(handler)
	d.background("catching up", d.catchUp)
	return nil
}

func (d *Daemon) serveSocket(ctx context.Context, handler http.Handler) error {
	d.server.SocketGroup = d.cfg.SocketGroup
	return d.server.Unix(ctx, d.cfg.Socket, handler)
}

// startTCP serves the API at the configured TCP address, if there is one.
func (d *Daemon) startTCP(ctx context.Context, handler http.Handler, secure *tls.Config) (err error) {
	if d.cfg.Listen != "" {
		d.address, err = d.server.TCP(ctx, d.cfg.Listen, handler, secure, d.cfg.AutoLock)
	}
	return err
}

func (d *Daemon) handler() (http.Handler, error) {
	config, err := d.apiConfig()
	if err != nil {
		return nil, err
	}
	return withConsole(server.New(config)), nil
}

func (d *Daemon) archive() output.Archive { return output.Archive{Dir: d.dir.File(datadir.Output)} }

func (d *Daemon) apiConfig() (server.Config, error) {
	own := &output.Source{Node: d.cfg.Node, State: d.state, Host: d.host, Archive: d.archive()}
	routes := features.Routes(features.API{
		Patching:     d.patching(),
		Policies:     d.policies(),
		Certificates: d.acme(),
		Scaling:      d.scaling().API(),
		State:        d.state,
		Environments: d.operations,
		AuditLog:     d.auditLog, Backup: d.backup, Sources: d.gitSources, Volumes: d.volumes,
	})
	return server.Config{
		Routes: routes,
		State:  d.state, Store: d.store, Operations: d.operations, Volumes: d.volumes, Logs: own, Ended: own, Terminals: own,
		Leader: d.store.Leader, Heard: d.heard, Waiting: d.waiting, Drained: d.drained,
		Node: d.cfg.Node, Version: d.cfg.Version, Origin: d.store.Origin, Now: d.wall.Now, Steady: d.clock.Now, Logger: d.log,
		Observer: d.telemetry, Metrics: d.telemetry.Handler(), Debug: d.writeDiagnostics, Observe: d.observeRoute, Load: d.measures.Load, Unread: d.exporter.Risks,
		SSO: d.cfg.Console.provider, Interim: analyses.New(d.analyses()).Interim,
		Query: d.queries.Query, SecretKeys: d.secrets,
	}, nil
}
