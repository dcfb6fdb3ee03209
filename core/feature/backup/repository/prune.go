package repository

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/retention"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Remove requests the deletion of a backup of this cluster, unless no newer one replaces it.
func (s *Service) Remove(ctx context.Context, meta core.Meta, name string) (core.BackupJobView, error) {
	_, catalog, err := s.list(ctx)
	if err != nil {
		return core.BackupJobView{}, err
	}
	own := catalog.Backups(s.Node.ClusterID())
	if !slices.ContainsFunc(own, func(b core.BackupSummary) bool { return b.Name == name }) {
		return core.BackupJobView{}, core.Errorf(core.CodeNotFound, "this cluster has no backup named %q", name).
			WithHint("`%s` lists the backups", core.Command("backup list"))
	}
	if err := s.checkRemovable(catalog, name); err != nil {
		return core.BackupJobView{}, err
	}

	job := s.newJob(meta, core.BackupPrune)
	job.Backup = name
	return s.request(ctx, meta, job)
}

// protectedBackups says, for each backup that must stay, what it is (I15).
func (s *Service) protectedBackups(catalog backupindex.Catalog) map[string]string {
	view, protected := s.State.View(), map[string]string{}
	stored, _ := state.BackupRepository(view)
	for _, vol := range dataVolumes(view) {
		if name := catalog.NewestWith(s.Node.ClusterID(), vol.ID()); name != "" && !stored.Excludes(vol.ID()) {
			protected[name] = "the newest backup that has volume " + vol.ID()
		}
	}

	for _, b := range catalog.Backups(s.Node.ClusterID()) {
		if len(b.Lacks) == 0 {
			protected[b.Name] = "the newest complete backup"
			break
		}
	}
	return protected
}

func (s *Service) checkRemovable(catalog backupindex.Catalog, name string) error {
	if what, isProtected := s.protectedBackups(catalog)[name]; isProtected {
		return core.Errorf(core.CodeConflict, "%s is %s", name, what).
			WithHint("make another one first: %s", core.Command("backup create"))
	}

	view := s.State.View()
	stored, _ := state.BackupRepository(view)
	stored.Drills = map[string]core.LastDrill{} // without those of deleted services
	for service := range state.Services.All(view) {
		stored.Drills[service], _ = state.LastDrill(view, service)
	}
	return retention.CheckRemoval(&stored, catalog.Backups(s.Node.ClusterID()), name)
}

// prune deletes the backup that a job names, or else the expired ones and what interrupted jobs have left. The indexes
// go first, so that no backup is listed whose parts are gone.
func (r *runner) prune(ctx context.Context, job *core.BackupJob) error {
	repository, _, err := r.Node.Open(ctx)
	if err != nil {
		return err
	}
	names, catalog, err := r.chooseDeletions(ctx, repository, job)
	if err != nil {
		return fmt.Errorf("nothing is deleted: %w", err)
	}

	var spared string
	if job.Backup == "" {
		names, spared = r.spareLastGood(catalog, names)
	}

	indexes, parts := catalog.Snapshots(names...)
	parts = append(parts, catalog.ReplacedReports()...)
	if job.Backup == "" {
		var services []string
		for _, vol := range dataVolumes(r.State.View()) {
			services = append(services, vol.Service)
		}
		parts = append(parts, catalog.Abandoned(r.Node.ClusterID(), services, r.now())...)
	}
	if stored, _ := state.BackupRepository(r.State.View()); len(names)+len(parts)+len(stored.Failing) == 0 {
		job.Result = "no backup has expired" + spared
		return nil
	}

	r.recent.Store(nil)
	for _, ids := range [][]string{indexes, parts} {
		if err := forget(ctx, repository, ids); err != nil {
			return err
		}
	}
	if err := r.forgetGoodDrills(ctx, names); err != nil {
		return err
	}
	isDeleted := func(b core.BackupSummary) bool { return slices.Contains(names, b.Name) }
	if err := r.noteMisdated(ctx, slices.DeleteFunc(catalog.Backups(r.Node.ClusterID()), isDeleted)); err != nil {
		return err
	}

	job.Result = "deleted " + english.Count(len(names), "backup") + spared
	if catalog.HasDamageBeside(slices.Concat(indexes, parts)) { // restic would refuse
		job.Result += "; no space is freed while damaged backups are left"
		return nil
	}
	return repository.Prune(ctx)
}

// chooseDeletions returns the names of the backups that a job deletes, and the catalog on which that is based.
func (r *runner) chooseDeletions(
	ctx context.Context, repository *restic.Repository, job *core.BackupJob,
) ([]string, backupindex.Catalog, error) {
	catalog, err := backupindex.List(ctx, repository.Uncached())
	if err != nil {
		return nil, nil, err
	}

	err = catalog.ReadOlderIndexes(ctx, repository, r.Node.ClusterID())
	if job.Backup != "" { // this is also the way to remove a backup whose index cannot be read
		return []string{job.Backup}, catalog, r.checkRemovable(catalog, job.Backup)
	}
	if err != nil {
		return nil, nil, err
	}

	stored, _ := state.BackupRepository(r.State.View())
	expired := retention.Expired(stored.Schedules, catalog.Backups(r.Node.ClusterID()))
	protected := r.protectedBackups(catalog)
	return slices.DeleteFunc(expired, func(name string) bool { return protected[name] != "" }), catalog, nil
}

// spareLastGood returns the expired backups that may go. It also says why the others stay, after a semicolon.
func (r *runner) spareLastGood(catalog backupindex.Catalog, expired []string) (names []string, spared string) {
	stored, _ := state.BackupRepository(r.State.View())
	reasons := retention.LastGood(&stored, catalog.Backups(r.Node.ClusterID()))

	var notes []string
	for _, name := range expired {
		if reasons[name] == "" {
			names = append(names, name)
		} else {
			notes = append(notes, name+" stays, because "+reasons[name])
		}
	}
	for _, note := range english.Shorten(notes, 3) {
		spared += "; " + note
	}
	return names, spared
}

// forgetGoodDrills keeps the status from recommending backups that are deleted.
func (r *runner) forgetGoodDrills(ctx context.Context, deleted []string) error {
	return r.write(ctx, func(tx *state.Tx) error {
		stored, err := state.BackupRepository(tx)
		stored.Drills = maps.Clone(stored.Drills)
		for service, last := range stored.Drills {
			if slices.Contains(deleted, last.GoodBackup) {
				last.GoodBackup = ""
				stored.Drills[service] = last
				state.BackupRepositories.Put(tx, core.BackupRepositoryObject, stored)
			}
		}
		return err
	})
}

// forget removes snapshots, and checks that they are gone: restic 0.14 exits with 0 if the store refuses to delete.
func forget(ctx context.Context, repository *restic.Repository, ids []string) error {
	if err := repository.Forget(ctx, ids); err != nil || len(ids) == 0 {
		return err
	}

	left, err := repository.SnapshotIDs(ctx)
	for _, id := range ids {
		if slices.Contains(left, id) {
			return fmt.Errorf("the store has not deleted the snapshot %.8s", id)
		}
	}
	return err
}
