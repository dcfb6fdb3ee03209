package repository

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/state"
)

// offerEarlier finds the backup before one that a restore has found damaged, and returns the hint for it. The status
// then recommends that one, too. A restore never takes it by itself, because it has older data.
func (r *runner) offerEarlier(ctx context.Context, job *core.BackupJob, t *core.BackupTransfer) string {
	earlier, err := r.findEarlier(ctx, job.Backup, t.Service)
	switch {
	case err != nil:
		return "`instar backup list` shows the other backups"
	case earlier.Name == "":
		return "no earlier backup has its data"
	}

	// Without this record, only the status lacks the hint.
	_ = r.write(ctx, func(tx *state.Tx) error {
		return change(tx, func(stored *core.BackupRepository) error {
			noteEarlier(stored, job.Backup, t, &earlier)
			return nil
		})
	})
	return fmt.Sprintf("to give up what was written after %s: `instar backup restore %s -from %s`",
		earlier.Time.UTC().Format("2006-01-02 15:04:05 MST"), state.DeclaredName(r.State.View(), t.Service), earlier.Name)
}

// findEarlier returns the newest backup with data of a service before a named one; zero: there is none.
func (r *runner) findEarlier(ctx context.Context, name, service string) (earlier core.BackupSummary, err error) {
	repository, _, err := r.Node.Open(ctx)
	if err != nil {
		return earlier, err
	}
	catalog, err := backupindex.List(ctx, repository)
	if err != nil {
		return earlier, err
	}

	all := catalog.Backups(r.Node.ClusterID())
	damaged := slices.IndexFunc(all, func(b core.BackupSummary) bool { return b.Name == name })
	if damaged < 0 {
		return earlier, core.Errorf(core.CodeNotFound, "backup %s is not of this cluster", name)
	}
	for _, b := range all[damaged+1:] {
		if slices.Contains(b.Services, service) {
			return b, nil
		}
	}
	return earlier, nil
}

// noteEarlier stores the earlier backup for the volumes of a transfer for which the status recommends the damaged one.
func noteEarlier(stored *core.BackupRepository, damaged string, t *core.BackupTransfer, earlier *core.BackupSummary) {
	fallbacks := map[string]core.BackupFallback{}
	maps.Copy(fallbacks, stored.Fallbacks)
	for _, name := range t.Volumes {
		id := core.VolumeID(t.Service, name)
		if stored.Saved[id].Equal(t.Taken) || fallbacks[id].Backup == damaged {
			fallbacks[id] = core.BackupFallback{Damaged: stored.Saved[id], Backup: earlier.Name, Time: earlier.Time}
		}
	}
	stored.Fallbacks = fallbacks
}
