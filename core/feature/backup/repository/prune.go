package repository

import (
	"context"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/retention"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Remove requests the deletion of a backup of this cluster, unless that is the newest complete one.
func (s *Service) Remove(ctx context.Context, meta core.Meta, name string) (core.BackupJobView, error) {
	_, catalog, err := s.list(ctx)
	if err != nil {
		return core.BackupJobView{}, err
	}
	own := catalog.Backups(s.Node.ClusterID())
	switch slices.IndexFunc(own, func(b core.BackupSummary) bool { return b.Name == name }) {
	case -1:
		return core.BackupJobView{}, core.Errorf(core.CodeNotFound, "this cluster has no backup named %q", name).
			WithHint("`instar backup list` lists the backups")
	case slices.IndexFunc(own, func(b core.BackupSummary) bool { return len(b.Lacks) == 0 }):
		return core.BackupJobView{}, core.Errorf(core.CodeConflict, "%s is the newest complete backup", name).
			WithHint("make another one first: instar backup create")
	}
	job := s.newJob(meta, core.BackupPrune)
	job.Backup = name
	return s.request(ctx, meta, job)
}

// prune deletes the backup that a job names, or else the expired ones. The indexes go first, so that no backup is
// listed whose parts are gone.
func (r *runner) prune(ctx context.Context, job *core.BackupJob) error {
	repository, catalog, err := r.list(ctx)
	if err != nil {
		return err
	}
	stored, _ := state.BackupRepository(r.State.View())
	names := []string{job.Backup}
	if job.Backup == "" {
		names = retention.Expired(stored.Schedules, catalog.Backups(r.Node.ClusterID()))
	}
	indexes, parts := catalog.Snapshots(slices.Concat(names, catalog.Abandoned(r.Node.ClusterID()))...)
	if len(names)+len(parts)+len(stored.Failing) == 0 {
		job.Result = "no backup has expired"
		return nil
	}
	r.recent.Store(nil)
	for _, ids := range [][]string{indexes, parts} {
		if err := repository.Forget(ctx, ids); err != nil {
			return err
		}
		// restic 0.14 exits with 0 if the store refuses to delete
		left, err := backupindex.List(ctx, repository)
		if err != nil {
			return err
		}
		for _, s := range left {
			if slices.Contains(ids, s.ID) {
				return fmt.Errorf("the store has not deleted the snapshot %.8s", s.ID)
			}
		}
	}
	job.Result = "deleted " + english.Count(len(names), "backup")
	return repository.Prune(ctx)
}
