// Package repository keeps backups in a restic repository: its commands, the loop that runs their jobs, and the routes.
//
// A command writes a core.BackupJob. The leader splits it into transfers, which the nodes run, and
// saves the index itself (core/platform/backupindex). Each step is in the store, so a new leader continues the job.
// Lists and indexes are read from the repository, because that outlives the log.
package repository

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster/secrets"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/feature/backup/drill"
	"github.com/instarhq/instar/core/feature/backup/snapshot"
	"github.com/instarhq/instar/core/node/artifacts"
	"github.com/instarhq/instar/core/node/volumes/backups"
	"github.com/instarhq/instar/core/state"
)

// Volumes takes the snapshots of volumes that transfers send, and restores the data that they have fetched. An error
// with CodeUnavailable means that other work on the volumes must end first.
type Volumes interface {
	SaveForTransfer(tx *state.Tx, meta core.Meta, t *core.BackupTransfer) (snapshot string, err error)
	RestoreFetched(tx *state.Tx, meta core.Meta, backup string, t *core.BackupTransfer) (restore string, err error)
	RestoreFetchedMembers(*state.Tx, core.Meta, *core.BackupJob, []core.BackupTransfer) (restore string, err error)
	Data(ctx context.Context, service string) core.ServiceData
}

// Service has the commands on the repository. All fields are required.
type Service struct {
	State   *state.State
	Engine  *deploy.Engine
	Node    *backups.Worker
	Secrets *secrets.Service
	Volumes Volumes
	Maker   snapshot.Maker
	Now     func() time.Time

	Artifacts *artifacts.Exchange
	Drills    drill.Config
	changes   unstored[*drill.Change]
	progress  unstored[string]

	// recent is the index that was last read or saved. A restore needs the same one as its plan.
	recent atomic.Pointer[recentIndex]
}

func (s *Service) now() time.Time { return s.Now().UTC().Round(0) }

// change changes the stored repository. Its slices and maps belong to the view, so edit must copy them.
func change(tx *state.Tx, edit func(*core.BackupRepository) error) error {
	stored, err := state.BackupRepository(tx)
	if err == nil {
		err = edit(&stored)
	}
	if err == nil {
		state.BackupRepositories.Put(tx, core.BackupRepositoryObject, stored)
	}
	return err
}

func (s *Service) update(
	ctx context.Context, meta core.Meta, edit func(*core.BackupRepository) error,
) (core.Receipt, error) {
	return s.State.Update(ctx, meta, func(tx *state.Tx) error { return change(tx, edit) })
}
