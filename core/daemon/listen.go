package daemon

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"

	"github.com/instarhq/instar/core/daemon/features"
	"github.com/instarhq/instar/core/deploy/analyses"
	"github.com/instarhq/instar/core/deploy/nodes"
	"github.com/instarhq/instar/core/deploy/tasks"
	"github.com/instarhq/instar/core/node/output"
	"github.com/instarhq/instar/core/server"
	"github.com/instarhq/instar/core/server/downloads"
)

func (d *Daemon) startAPI(ctx context.Context) error {
	api := d.apiParts(d.store.Leader, d.output())
	handler, err := server.New(server.Config{
		Routes: features.Routes(api), State: d.state, Observer: d.telemetry, Now: d.wall.Now, Logger: d.log,
		NoteUse: d.tokenUses.Note, RecordDownload: (&downloads.Recorder{Node: d.cfg.Node, State: d.state}).Record,
	})
	if err != nil {
		return err
	}
	handler = withConsole(handler)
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
	logs := d.output()
	logs.Mesh = d.member.mesh
	logs.Serve()
	api := d.apiParts(d.leader, logs)
	api.Node.Waiting, api.Membership, api.SignClient = d.member.waits, d.member.cluster, d.member.cluster.SignClient
	api.Addresses = d.member.cluster.FloatingAddresses
	forwarding := d.forwarding()
	recorder := &downloads.Recorder{Node: d.cfg.Node, State: d.state, Mesh: d.member.mesh, Leader: d.leader}
	recorder.Serve()
	config := server.Config{
		Routes: features.Routes(api), State: d.state, VerifyClient: d.member.credentials.VerifyClient,
		Forward: forwarding.LeaderOnly, NoteUse: d.tokenUses.Note, Now: d.wall.Now, Logger: d.log,
		RecordDownload: recorder.Record,
	}
	forPeers, err := server.New(config) // without an observer: the node that has forwarded a request counts it
	if err != nil {
		return err
	}
	d.peers().Serve(forPeers)
	config.Forward, config.Observer, config.CatchUp = forwarding.Handler, d.telemetry, d.current
	handler, err := server.New(config)
	if err != nil {
		return err
	}
	handler = withConsole(handler)
	secure := d.member.credentials.API("h2", "http/1.1")
	secure.GetConfigForClient = d.cfg.Console.configFor
	if err := d.startTCP(ctx, handler, secure); err != nil {
		return err
	}
	d.api.set(handler)
	if d.address != nil {
		d.background("API at floating addresses", d.serveAtAddresses)
	}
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

// apiParts returns the parts of the API that a standalone node has, too.
func (d *Daemon) apiParts(leader func() string, logs *output.Source) features.API {
	return features.API{
		Node: features.Node{
			Name: d.cfg.Node, Version: d.cfg.Version, Origin: d.store.Origin,
			Leader: leader, Waiting: d.waitsForRestart,
			Metrics: d.telemetry.Handler(), Diagnostics: d.writeDiagnostics, Observe: d.observeRoute,
		},
		State: d.state, Store: d.store, Now: d.wall.Now, Steady: d.clock.Now,
		Problems: d.problems,
		Engine:   d.engine,
		Uploads:  d.artifacts.Uploads,
		Tasks:    &tasks.Commands{State: d.state, Engine: d.engine, Now: d.clock.Now},
		Nodes:    &nodes.Commands{Engine: d.engine, Now: d.clock.Now},
		Waiting:  d.waiting, Output: logs, SecretKeys: d.secrets, SSO: d.cfg.Console.provider,
		Measured: features.Measured{
			Load: d.measures.Load, Query: d.queries.Query, Interim: analyses.New(d.analyses()).Interim,
		},
		Features: d.features,
	}
}
