package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/retention"
	"github.com/instarhq/instar/core/node/volumes/backups"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// check runs a check. That of a schedule raises the alarm only for damage, and not if the store was unreachable: only a
// check of all data ends the alarm.
func (r *runner) check(ctx context.Context, job *core.BackupJob) error {
	err := r.verify(ctx, job)
	isDamage := core.CodeOf(err) == core.CodeCorrupt || errors.Is(err, restic.ErrUnreadable)
	if isDamage && job.Schedule != "" {
		return cmp.Or(r.noteDamage(ctx, backups.Describe(err)), err)
	}
	return err
}

// verify lets restic verify the repository. It also looks for the parts of each backup, because restic does not know
// that they belong together.
func (r *runner) verify(ctx context.Context, job *core.BackupJob) error {
	repository, catalog, err := r.list(ctx)
	if err != nil {
		return err
	}

	share := restic.Share{Percent: job.Percent}
	stored, _ := state.BackupRepository(r.State.View())
	if s, isScheduled := findSchedule(&stored, job.Schedule); isScheduled {
		share.Number, share.Of = s.Checks, retention.CheckShares(&s)
	}
	if err := r.findDamage(ctx, job, repository, catalog, share); err != nil {
		return err
	}

	if err := catalog.ReadOlderIndexes(ctx, repository, r.Node.ClusterID()); err != nil {
		return err
	}
	own := catalog.WithDamage(nil).Backups(r.Node.ClusterID())
	for _, b := range own {
		if len(b.Damaged) > 0 {
			return core.Errorf(core.CodeCorrupt, "backup %s has lost the %s", b.Name, b.Damaged[0]).
				WithHint("make a new backup, then: instar backup remove %s", b.Name)
		}
		if job.Schedule != "" { // each index costs a run of restic
			continue
		}
		if _, err := catalog.ReadSaved(ctx, repository, b.Name); err != nil {
			return err
		}
	}

	read := fmt.Sprintf("%d %%", job.Percent)
	if share.Of > 1 {
		read = fmt.Sprintf("1/%d", share.Of)
	}
	job.Result = fmt.Sprintf("no errors in %s; %s of the data was read", english.Count(len(own), "backup"), read)
	return nil
}

// findDamage runs restic's check, and updates the damage report in the repository. Damage is an error with CodeCorrupt.
func (r *runner) findDamage(
	ctx context.Context, job *core.BackupJob, repository *restic.Repository, c backupindex.Catalog, share restic.Share,
) error {
	defer r.progress.Delete(job.Name)
	sayLocked := func() {
		r.progress.Store(job.Name, "another process has locked the repository, which can delay the check by 30 minutes")
	}
	found, failure := repository.Check(ctx, share, sayLocked)
	if failure != nil && !found.Exists {
		return failure
	}

	r.progress.Store(job.Name, "looking for damaged backups")
	report, err := reportDamage(ctx, repository, c, found)
	if failure == nil && report.IsEmpty() {
		return err
	}
	failure = cmp.Or(failure, errors.New("the packs that an earlier check has found are still damaged"))

	var names []string
	for _, b := range c.WithDamage(report.Snapshots).Backups("") {
		if len(b.Damaged) > 0 {
			names = append(names, b.Name)
		}
	}
	verdict := "no backup is known to need the damaged data"
	if len(names) > 0 {
		verdict = "damage in " + english.Count(len(names), "backup") + " (" + english.Some(names, 3) + ")"
	}
	if err != nil {
		verdict += "; the list of backups cannot show the damage (" + err.Error() + ")"
	}
	return core.Errorf(core.CodeCorrupt, "%s: %w", verdict, failure).
		WithHint("run `%s` to move each damaged pack aside and save its data again. Then remove the backups "+
			"that `%s` still shows as damaged, and check again", core.Command("backup create"), core.Command("backup list"))
}

// reportDamage saves what a check has found. The packs of the earlier report stay in it until they are right or gone.
func reportDamage(
	ctx context.Context, repository *restic.Repository, c backupindex.Catalog, found restic.Damage,
) (backupindex.DamageReport, error) {
	report := c.Damage()
	earlier, err := repository.StillChanged(ctx, report.Packs)
	if err != nil {
		return report, err
	}
	found.Changed = slices.Compact(slices.Sorted(slices.Values(append(earlier, found.Changed...))))
	report.Packs = found.Changed

	// The next backup needs the packs, also if their snapshots are unknown.
	snapshots, err := repository.DamagedSnapshots(ctx, found)
	if err == nil {
		report.Snapshots = snapshots
	}
	return report, errors.Join(err, c.SaveDamage(ctx, repository, report))
}

// beginScheduledCheck begins the check that follows a backup, unless its schedule has none.
func (s *Service) beginScheduledCheck(tx *state.Tx, meta core.Meta, name string) {
	stored, _ := state.BackupRepository(tx)
	schedule, exists := findSchedule(&stored, name)
	shares := retention.CheckShares(&schedule)
	if !exists || shares == 0 {
		return
	}

	job := s.newJob(meta, core.BackupCheck)
	job.Schedule, job.Percent = name, max(100/shares, 1)
	if mayBegin(tx, &job) {
		state.BackupJobs.Put(tx, job.Name, job)
	}
}

// noteCheck records the end of a check. One that has read only a share may have missed the damage, and clears none.
func (s *Service) noteCheck(stored *core.BackupRepository, job *core.BackupJob) {
	hasPassed := job.Failure == ""
	hasFailedByHand := !hasPassed && job.Schedule == ""
	if hasFailedByHand || hasPassed && job.Percent == 100 {
		noteFailure(stored, core.BackupCheck, job.Failure, s.now())
	}

	if !hasPassed && job.Failure != stored.Failing[core.BackupCheck].Error {
		noteFailure(stored, core.BackupScheduledCheck, job.Failure, s.now())
		return // the next one reads the same share
	}
	noteFailure(stored, core.BackupScheduledCheck, "", s.now())
	if schedule, exists := findSchedule(stored, job.Schedule); exists {
		schedule.Checks++
		putSchedule(stored, schedule)
	}
}
