package apitest

import (
	"context"
	"io"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/note"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/feature/backup"
	"github.com/instarhq/instar/core/feature/backup/checkpoint"
	"github.com/instarhq/instar/core/feature/backup/recovery"
	"github.com/instarhq/instar/core/feature/backup/repository"
	"github.com/instarhq/instar/core/feature/backup/restore"
	"github.com/instarhq/instar/core/feature/backup/snapshot"
	"github.com/instarhq/instar/core/node/volumes"
	"github.com/instarhq/instar/core/node/volumes/backups"
	"github.com/instarhq/instar/core/platform/bucket"
	"github.com/instarhq/instar/core/state"
)

// newBackup returns the feature for the in-memory store, whose snapshots have no state and cannot be restored.
func (f *Fixture) newBackup(t testing.TB, engine *deploy.Engine, signer note.Signer, key string) backup.Feature {
	maker := snapshot.Maker{
		State: func(ctx context.Context, _ io.Writer) (core.TreeHead, core.StoreDamage, error) {
			head, err := f.Store.Head(ctx)
			return head, core.StoreDamage{}, err
		},
		Manifest: func() core.Manifest { return core.Manifest{Cluster: "test", Generation: 1, Node: "n1"} },
		Secrets:  func(context.Context) *core.SnapshotSecrets { return nil },
		Signers:  []note.Signer{signer}, Keys: []string{key}, TempDir: t.TempDir(), Now: time.Now,
	}
	return backup.Feature{
		Backups: &repository.Service{
			State: f.State, Engine: engine, Now: time.Now,
			Node: &backups.Worker{Node: "n1", State: f.State, Sources: &volumes.Config{}},
		},
		Checkpoints: &checkpoint.Commands{State: f.State, Engine: engine, History: f.Store, Now: time.Now},
		Snapshots: &snapshot.Service{
			Repository: &snapshot.Repository{Maker: maker, Patience: bucket.Patience},
			State:      f.State, Cluster: "test", Key: key,
		},
		Restore: func(context.Context, core.Meta, io.Reader, restore.Options) (core.Receipt, error) {
			return core.Receipt{}, core.Errorf(core.CodeUnsupported, "the in-memory store cannot be restored")
		},
		Recovery: &recovery.API{State: f.State, LostSecrets: func(*state.View) []string { return nil }, Now: time.Now},
	}
}
