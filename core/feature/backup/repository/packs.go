package repository

import (
	"context"
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// packsResult says what the state of the store means for a new backup.
type packsResult struct {
	gap     string // why the backup can refer to data that the store has lost
	warning string
}

// forgetLostPacks removes the packs that the store has lost from restic's index, so that a backup saves their data
// again. Otherwise no later backup with that data could be restored. A failure does not prevent the backup.
func (r *runner) forgetLostPacks(ctx context.Context, job *core.BackupJob) packsResult {
	const unknown = "cannot find out whether the store has lost data: "
	repository, _, err := r.Node.Open(ctx)
	if err != nil {
		return packsResult{warning: unknown + err.Error()}
	}
	lost, err := repository.LostPacks(ctx)
	if err != nil {
		return packsResult{warning: unknown + err.Error()}
	}

	view := r.State.View()
	stored, _ := state.BackupRepository(view)
	if len(lost) == 0 {
		if _, fails := stored.Failing[core.BackupCheck]; fails {
			return packsResult{warning: "the last check has failed, and backups share their data: instar backup check"}
		}
		return packsResult{}
	}

	// The problem comes first, because the repair removes the evidence.
	loss := fmt.Sprintf("the store has lost %s (%s)", english.Count(len(lost), "pack"), english.Some(lost, 2))
	if err := r.noteDamage(ctx, loss+", so earlier backups may be damaged"); err != nil {
		return packsResult{gap: loss + ": " + err.Error()}
	}

	if stored.AppendOnly {
		return packsResult{gap: loss + "; run `restic rebuild-index` on a machine that may delete, then make a new backup"}
	}
	if len(transfersOf(view, job.Name)) > 0 { // an earlier leader has begun them
		return packsResult{gap: loss + "; the next backup saves that data again"}
	}

	r.progress.Store(job.Name, "repairing restic's index, because "+loss)
	defer r.progress.Delete(job.Name)
	if err := repository.RepairIndex(ctx); err != nil {
		return packsResult{gap: loss + ": " + err.Error()}
	}
	return packsResult{warning: loss + "; this backup is whole, but earlier ones may be damaged: instar backup check"}
}

// noteDamage records a failure that only a check of all data clears.
func (r *runner) noteDamage(ctx context.Context, failure string) error {
	return r.write(ctx, func(tx *state.Tx) error {
		return change(tx, func(stored *core.BackupRepository) error {
			noteFailure(stored, core.BackupCheck, failure, r.now())
			return nil
		})
	})
}
