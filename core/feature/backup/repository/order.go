package repository

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/state"
)

// predecessors has what a new backup must know about the earlier ones.
type predecessors struct {
	repository string    // its id
	order      time.Time // of the new backup
	damage     backupindex.DamageReport
}

// readPredecessors lists the repository. It saves that time if this leader has made the previous backup, and neither
// the clock nor the store has failed since.
func (r *runner) readPredecessors(ctx context.Context, job *core.BackupJob) (predecessors, error) {
	stored, _ := state.BackupRepository(r.State.View())
	p, last := predecessors{repository: stored.ID, order: job.Created}, r.previous.Load()
	followsLast := last != nil && last.repository == stored.ID && job.Created.After(last.order)

	if !followsLast || !last.damage.IsEmpty() || len(stored.Failing) > 0 {
		_, catalog, err := r.list(ctx)
		if err != nil && !errors.Is(err, restic.ErrUnreadable) { // a damaged backup must not prevent new ones
			return p, err
		}

		p.order, p.damage = catalog.NextOrder(r.Node.ClusterID(), job.Created), catalog.Damage()
		if err := r.noteMisdated(ctx, catalog.Backups(r.Node.ClusterID())); err != nil {
			return p, err
		}
	}

	r.previous.Store(&p)
	return p, nil
}

// noteMisdated records for the status which backups are dated in the future. The first few are enough.
func (r *runner) noteMisdated(ctx context.Context, backups []core.BackupSummary) error {
	const limit = 10
	misdated := map[string]time.Time{}
	for _, b := range backups {
		if core.IsFuture(b.Time, r.now()) && len(misdated) < limit {
			misdated[b.Name] = b.Time
		}
	}

	return r.write(ctx, func(tx *state.Tx) error {
		stored, err := state.BackupRepository(tx)
		if err == nil && !maps.EqualFunc(stored.Misdated, misdated, time.Time.Equal) {
			stored.Misdated = misdated
			state.BackupRepositories.Put(tx, core.BackupRepositoryObject, stored)
		}
		return err
	})
}
