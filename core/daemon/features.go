package daemon

import (
	"context"
	"time"

	"github.com/instarhq/instar/core/daemon/features"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/analyses"
	"github.com/instarhq/instar/core/feature/acme"
	"github.com/instarhq/instar/core/feature/auditlog"
	"github.com/instarhq/instar/core/feature/auditlog/receiver"
	"github.com/instarhq/instar/core/feature/backup"
	"github.com/instarhq/instar/core/feature/gitsource"
	"github.com/instarhq/instar/core/feature/patching"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/feature/policies"
	"github.com/instarhq/instar/core/feature/scaling"
	"github.com/instarhq/instar/core/feature/volumes"
	"github.com/instarhq/instar/core/node/volumes/backups"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/volumedir"
)

// analyses is what the analysis of rollouts needs of this node.
func (d *Daemon) analyses() analyses.Config {
	return analyses.Config{State: d.state, Measures: d.measures, Queries: d.queries, Now: time.Now, Logger: d.log}
}

// startFeatures creates the engine and the features, which the API and the leader share.
func (d *Daemon) startFeatures(context.Context) error {
	signer, public, err := d.signer()
	if err != nil {
		return err
	}
	deriver, err := d.deriver()
	if err != nil {
		return err
	}
	now := d.clock.Now
	engine := deploy.Config{State: d.state, DataDir: d.cfg.DataDir, Drivers: d.artifacts, Secrets: d.secrets, Now: now}
	engine.Uploads, engine.Data = d.artifacts, d.artifacts
	if d.member != nil {
		engine.CheckAddress = d.member.cluster.CheckAddress
	}
	d.engine = deploy.New(engine)
	d.features = features.Set{
		ACME: acme.Feature{
			State: d.state, Engine: d.engine, Sealer: d.secrets, Authority: d.cfg.ACME, Version: d.cfg.Version,
			Now: now, Logger: d.log,
		},
		AuditLog: auditlog.New(auditlog.Config{
			State: d.state, Store: d.store, Signer: signer, Key: public, Node: d.cfg.Node, Version: d.cfg.Version,
			Dir: d.dir.File(datadir.Streams), Open: receiver.Open, Now: now, Wall: d.wall.Now, Logger: d.log,
		}),
		GitSource: gitsource.New(gitsource.Config{
			State: d.state, Engine: d.engine, Secrets: d.secrets, Cluster: d.store.ClusterName, Now: now, Logger: d.log,
		}),
		Patching: patching.Feature{
			Node: d.cfg.Node, State: d.state, Engine: d.engine, Artifacts: d.artifacts, Advisories: d.advisories,
			SBOMs: &sbom.Importer{State: d.state, Documents: d.artifacts, Scanner: d.scanner, Now: now},
			Now:   now, Voters: d.voters, Deriver: deriver,
		},
		Policies: policies.Feature{State: d.state, Engine: d.engine, History: d.store, Now: now},
		Scaling: scaling.Feature{
			State: d.state, Engine: d.engine, Measures: d.measures, Queries: d.queries, Now: now, Logger: d.log,
		},
		Volumes: volumes.New(d.state, d.engine, now),
	}
	transfers := d.backupWorker()
	d.features.Backup, err = backup.New(backup.Config{
		Node: d.cfg.Node, Address: d.memberAddress(), Version: d.cfg.Version, Level: d.cfg.level(), Dir: d.dir,
		Signer: signer, Key: public, State: d.state, Store: backupStore{Store: d.store}, Engine: d.engine,
		Volumes: d.features.Volumes, Artifacts: d.artifacts, Secrets: d.secrets, Scratch: tryOut, Transfers: transfers,
		Restart: func() { d.cancel(ErrRestored) }, Drills: d.drills(),
		CatchUp: d.current, Stopping: d.ctx.Done(), Now: now, Wall: d.wall.Now, Logger: d.log,
	})
	return err
}

// backupWorker returns the access of this node to the repository of backups.
func (d *Daemon) backupWorker() *backups.Worker {
	return &backups.Worker{
		Node: d.cfg.Node, ClusterID: d.store.ClusterID, State: d.state, CatchUp: d.current, Access: d.backupAccess,
		Volumes: volumedir.Dir(d.volumesConfig().Dir), ConfigFiles: d.cfg.Files, CacheDir: d.dir.File(datadir.ResticCache),
		Drivers: d.driversToSave, Ask: d.askLacks,
		TempDir: d.dir.File(datadir.Scratch), Sources: new(d.volumesConfig()), Logger: d.log.Named("backups"),
	}
}
