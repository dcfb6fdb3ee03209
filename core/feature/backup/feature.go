package backup

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/mod/sumdb/note"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster/secrets"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/feature/backup/checkpoint"
	"github.com/instarhq/instar/core/feature/backup/drill"
	"github.com/instarhq/instar/core/feature/backup/recovery"
	"github.com/instarhq/instar/core/feature/backup/repository"
	"github.com/instarhq/instar/core/feature/backup/restore"
	"github.com/instarhq/instar/core/feature/backup/snapshot"
	"github.com/instarhq/instar/core/node/artifacts"
	"github.com/instarhq/instar/core/node/volumes/backups"
	"github.com/instarhq/instar/core/platform/bucket"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// freshFor is the time for which a snapshot waits until the replica has all committed records. Without a leader, the
// snapshot has the state of this node, because snapshots are most needed then.
const freshFor = 5 * time.Second

// Store is the store of this node.
type Store interface {
	checkpoint.History
	restore.Store
	Repairable
	// Snapshot writes the complete current state, and returns its position and the result of its check.
	Snapshot(ctx context.Context, w io.Writer) (core.TreeHead, core.StoreDamage, error)
}

// Volumes saves and restores the data of services.
type Volumes interface {
	snapshot.VolumeSaver
	repository.Volumes
}

// Config configures the feature. All fields are required.
type Config struct {
	Node    string
	Address string // at which other members reach this node; empty: it is standalone
	Version string // of instard
	Level   int    // the newest level of stored formats that this node reads
	Dir     *datadir.Dir
	Signer  note.Signer // of snapshots
	Key     string      // the public key of Signer

	State     *state.State
	Store     Store
	Engine    *deploy.Engine
	Volumes   Volumes
	Transfers *backups.Worker
	Artifacts *artifacts.Exchange
	Secrets   *secrets.Service
	Scratch   snapshot.Scratch
	Drills    drill.Config
	// CatchUp returns when the store has everything that was committed before the call.
	CatchUp  func(context.Context) error
	Stopping <-chan struct{} // closed when the daemon ends
	Restart  func()          // ends the daemon, and starts it again

	Now    func() time.Time // the clock of the engine
	Wall   func() time.Time // the clock of records
	Logger hclog.Logger
}

// Feature has the parts of the feature.
type Feature struct {
	Backups     *repository.Service
	Checkpoints *checkpoint.Commands
	Snapshots   *snapshot.Service
	Restore     restore.Func
	Recovery    *recovery.API

	repairer repairer
}

// New returns the feature. It deletes the temporary files that a crash has left.
func New(c Config) (Feature, error) {
	scratch := c.Dir.File(datadir.Scratch)
	if err := os.RemoveAll(scratch); err != nil {
		return Feature{}, fmt.Errorf("scratch directory: %w", err)
	}
	maker := snapshot.Maker{
		State: c.writeState, Manifest: c.manifest, Artifacts: c.Artifacts, Secrets: c.Secrets.Export,
		Signers: []note.Signer{c.Signer}, Keys: []string{c.Key}, TempDir: scratch, Now: c.Wall,
		Recipient: func() (string, error) { return snapshot.Recipient(c.State.View()) },
	}
	running := &restore.Running{
		Node: restore.Node{
			Name: c.Node, Address: c.Address, Dir: c.Dir, Store: c.Store, Keys: c.Secrets, Logger: c.Logger,
		},
		State: c.State, LoadArtifacts: c.Artifacts.Load, Stopping: c.Stopping, Restart: c.Restart,
	}
	f := Feature{
		Backups: &repository.Service{
			State: c.State, Engine: c.Engine, Node: c.Transfers, Secrets: c.Secrets, Volumes: c.Volumes, Maker: maker,
			Artifacts: c.Artifacts, Drills: c.Drills, Now: c.Wall,
		},
		Checkpoints: &checkpoint.Commands{State: c.State, Engine: c.Engine, History: c.Store, Now: c.Now},
		Snapshots: &snapshot.Service{
			Repository: &snapshot.Repository{Maker: maker, Scratch: c.Scratch, Patience: bucket.Patience},
			State:      c.State, Volumes: c.Volumes, Cluster: c.Store.ClusterName(), Key: c.Key,
		},
		Restore:  running.Restore,
		Recovery: &recovery.API{State: c.State, LostSecrets: c.Secrets.LostNames, Now: c.Wall},
	}
	f.repairer = repairer{store: c.Store, backups: f.Backups, logger: c.Logger}
	return f, nil
}

// Loops returns the loops over backups, schedules of snapshots, and the recovery.
func (f Feature) Loops() []loop.Loop {
	return []loop.Loop{f.Backups.Loop(), f.Snapshots.Loop(), recovery.Loop()}
}

// Routes returns the operations of all parts.
func (f Feature) Routes() []route.Route {
	return slices.Concat(f.Checkpoints.Routes(), f.Snapshots.Routes(), restore.Routes(f.Restore), f.Recovery.Routes(),
		f.Backups.Routes(), f.repairer.routes())
}

// writeState writes the state for a snapshot.
func (c *Config) writeState(ctx context.Context, w io.Writer) (core.TreeHead, core.StoreDamage, error) {
	fresh, cancel := context.WithTimeout(ctx, freshFor)
	defer cancel()
	if err := c.CatchUp(fresh); err != nil {
		c.Logger.Warn("a snapshot may lack the newest records: no leader has confirmed that this node has them",
			"error", err)
	}
	return c.Store.Snapshot(ctx, w)
}

// manifest describes the cluster and this node for a snapshot.
func (c *Config) manifest() core.Manifest {
	m := core.Manifest{
		Cluster: c.Store.ClusterName(), ClusterID: c.Store.ClusterID(), Generation: c.Store.Generation(),
		Node: c.Node, Version: c.Version, Level: c.Level,
	}
	if cluster, ok := state.Clusters.Get(c.State.View(), core.ClusterObject); ok {
		m.Level = cluster.Level
	}
	return m
}
