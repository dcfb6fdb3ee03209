package repository

import (
	"cmp"
	"context"
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/backups"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// packsResult says what the state of the store means for a new backup.
type packsResult struct {
	gap     string // why the backup can refer to data that the store has lost
	warning string
	// hasLoss: the store has lost packs, so the damage report is outdated.
	hasLoss bool
}

// repairStore keeps a new backup from referring to the changed packs that a check has found, and to lost ones.
func (r *runner) repairStore(ctx context.Context, job *core.BackupJob, changed []string) packsResult {
	done, err := r.setAsidePacks(ctx, job, changed)
	result := r.forgetLostPacks(ctx, job)
	result.warning = cmp.Or(done, result.warning)
	if err != nil {
		result.gap = "it may need damaged packs: " + backups.Describe(err)
	}
	return result
}

// setAsidePacks takes those packs out of the repository that are still changed, and says what it has done.
func (r *runner) setAsidePacks(ctx context.Context, job *core.BackupJob, packs []string) (string, error) {
	if len(packs) == 0 {
		return "", nil
	}
	repository, _, err := r.Node.Open(ctx)
	if err != nil {
		return "", err
	}
	packs, err = repository.StillChanged(ctx, packs)
	if err != nil || len(packs) == 0 {
		return "", err
	}

	view := r.State.View()
	if stored, _ := state.BackupRepository(view); stored.AppendOnly {
		return "", core.Errorf(core.CodeConflict, "the repository is append-only").WithHint("on a machine that may delete, "+
			"move the files %s out of it, and run `restic rebuild-index`; then make a new backup", english.Some(packs, 10))
	}
	if len(transfersOf(view, job.Name)) > 0 { // an earlier leader has begun them
		return "", core.Errorf(core.CodeConflict, "the next backup saves their data again")
	}

	what := english.Count(len(packs), "damaged pack")
	r.progress.Store(job.Name, "setting aside "+what)
	defer r.progress.Delete(job.Name)
	dir, err := repository.SetAsidePacks(ctx, packs)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("node %s has moved %s to %s; earlier backups may stay damaged: instar backup check",
		r.Node.Node, what, dir), nil
}

// reviewDamage updates the damage report after a backup. Its data heals each earlier backup that has the same files.
func (r *runner) reviewDamage(ctx context.Context, job *core.BackupJob) {
	repository, catalog, err := r.list(ctx)
	if err == nil {
		err = r.findDamage(ctx, job, repository, catalog, restic.Share{})
	}

	// The state of a restored cluster can be older than the check that has failed.
	stored, _ := state.BackupRepository(r.State.View())
	if _, isKnown := stored.Failing[core.BackupCheck]; !isKnown && core.CodeOf(err) == core.CodeCorrupt {
		err = cmp.Or(r.noteDamage(ctx, backups.Describe(err)), err)
	}
	if err != nil {
		r.term.Log.Warn("backups may still be damaged", "error", err)
	}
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

	stored, _ := state.BackupRepository(r.State.View())
	if len(lost) == 0 {
		if _, fails := stored.Failing[core.BackupCheck]; fails {
			return packsResult{warning: "the last check has failed, and backups share their data: instar backup check"}
		}
		return packsResult{}
	}

	result := r.repairIndex(ctx, job, repository, lost)
	result.hasLoss = true
	return result
}

func (r *runner) repairIndex(
	ctx context.Context, job *core.BackupJob, repository *restic.Repository, lost []string,
) packsResult {
	// The problem comes first, because the repair removes the evidence.
	loss := fmt.Sprintf("the store has lost %s (%s)", english.Count(len(lost), "pack"), english.Some(lost, 2))
	if err := r.noteDamage(ctx, loss+", so earlier backups may be damaged"); err != nil {
		return packsResult{gap: loss + ": " + err.Error()}
	}

	view := r.State.View()
	if stored, _ := state.BackupRepository(view); stored.AppendOnly {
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
