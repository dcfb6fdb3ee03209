package repository

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// keptJobs is the number of ended jobs in the state. The log has all.
const keptJobs = 20

func (s *Service) newJob(meta core.Meta, action core.BackupAction) core.BackupJob {
	now := s.now()
	return core.BackupJob{
		Format: core.Format, Name: backupindex.Name(now, planning.RandomText()), Action: action, By: meta.Principal,
		Reason: meta.Reason, Created: now,
	}
}

// allJobs returns the jobs, the oldest first.
func allJobs(r state.Reader) (jobs []core.BackupJob) {
	for _, job := range state.BackupJobs.All(r) {
		jobs = append(jobs, job)
	}
	slices.SortStableFunc(jobs, func(a, b core.BackupJob) int {
		byLog := cmp.Compare(state.BackupJobs.Created(r, a.Name), state.BackupJobs.Created(r, b.Name))
		return cmp.Or(byLog, a.Created.Compare(b.Created))
	})
	return jobs
}

func runningJobs(r state.Reader) []core.BackupJob {
	return slices.DeleteFunc(allJobs(r), func(j core.BackupJob) bool { return !j.IsRunning() })
}

func transfersOf(r state.Reader, job string) (all []core.BackupTransfer) {
	for _, t := range state.BackupTransfers.By(r, state.ByParent, job) {
		all = append(all, t)
	}
	slices.SortFunc(all, func(a, b core.BackupTransfer) int { return a.Number - b.Number })
	return all
}

// checkBegin returns why a job cannot be requested now.
func checkBegin(r state.Reader, job *core.BackupJob) error {
	stored, err := state.BackupRepository(r)
	switch {
	case err != nil:
		return err
	case stored.Paused && job.Action != core.BackupRestore && !job.Action.UsesSandbox():
		return core.Errorf(core.CodeConflict, "backups are paused since the restore of this cluster, which may be a trial").
			WithHint("if the original cluster does not run any more: %s", core.Command("backup resume"))
	case stored.AppendOnly && job.Action == core.BackupPrune:
		return core.Errorf(core.CodeConflict, "the repository is append-only, so instar deletes nothing").
			WithHint("use restic on a machine that may delete; docs/data/backups.md has the commands")
	}
	for _, other := range runningJobs(r) {
		isTest := job.Action == core.BackupDrill || job.Action == core.BackupCheck
		if isTest && other.Schedule != job.Schedule {
			continue // it may be about other data
		}
		if other.Action == job.Action && other.Service == job.Service && job.Action != core.BackupPrune {
			return errRunning(&other)
		}
	}
	return nil
}

func mayBegin(r state.Reader, job *core.BackupJob) bool { return checkBegin(r, job) == nil }

func errRunning(job *core.BackupJob) error {
	return core.Errorf(core.CodeConflict, "the job %s (%s) is running", job.Name, job.Action).
		WithObject(core.KindBackupJob, job.Name).
		WithHint("`%s` shows its progress, and `instar backup cancel %s` ends it", core.Command("backup status"), job.Name)
}

// begin writes a job with its transfers.
func begin(tx *state.Tx, job *core.BackupJob, transfers ...core.BackupTransfer) error {
	// Writing the repository makes two concurrent requests conflict.
	if err := change(tx, func(*core.BackupRepository) error { return checkBegin(tx, job) }); err != nil {
		return err
	}
	state.BackupJobs.Put(tx, job.Name, *job)
	for _, t := range transfers {
		state.BackupTransfers.Put(tx, t.ID(), t)
	}
	return nil
}

// request begins a job for a command. A repeated request gets the job of the first one.
func (s *Service) request(
	ctx context.Context, meta core.Meta, job core.BackupJob, transfers ...core.BackupTransfer,
) (core.BackupJobView, error) {
	receipt, err := s.State.Update(ctx, meta, func(tx *state.Tx) error { return begin(tx, &job, transfers...) })
	if err == nil && receipt.Replayed {
		job, err = deploy.FirstResult(ctx, s.Engine, receipt, state.BackupJobs)
	}
	return core.BackupJobView{BackupJob: job, Transfers: transfers}, err
}

// Cancel ends a job.
func (s *Service) Cancel(ctx context.Context, meta core.Meta, name string) (core.Receipt, error) {
	return s.State.Update(ctx, meta, func(tx *state.Tx) error {
		job, _ := state.BackupJobs.Get(tx, name)
		if !job.IsRunning() {
			return core.Errorf(core.CodeNotFound, "no job named %q is running", name).
				WithHint("`%s` lists the jobs", core.Command("backup status"))
		}
		leaves, err := checkCancel(tx, &job)
		if err != nil {
			return err
		}
		job.Failure = "cancelled by " + meta.Principal + leaves
		s.changes.Delete(name)
		s.end(tx, job)
		return nil
	})
}

// end writes a job as ended, and deletes its transfers and the oldest jobs.
func (s *Service) end(tx *state.Tx, job core.BackupJob) {
	job.Ended = s.now()
	state.BackupJobs.Put(tx, job.Name, job)
	for _, t := range transfersOf(tx, job.Name) {
		state.BackupTransfers.Delete(tx, t.ID())
	}
	ended := slices.DeleteFunc(allJobs(tx), func(j core.BackupJob) bool { return j.IsRunning() })
	endOf := func(j core.BackupJob) time.Time {
		if core.IsFuture(j.Ended, job.Ended) {
			return time.Time{} // or else it would displace all later jobs
		}
		return j.Ended
	}
	slices.SortStableFunc(ended, func(a, b core.BackupJob) int { return endOf(a).Compare(endOf(b)) })
	for _, old := range ended[:max(0, len(ended)-keptJobs)] {
		state.BackupJobs.Delete(tx, old.Name)
	}
}

// noteFailure records the result of the latest job of an action; failure is empty after a success.
func noteFailure(r *core.BackupRepository, action core.BackupAction, failure string, now time.Time) {
	failing := map[core.BackupAction]core.Failing{}
	maps.Copy(failing, r.Failing)
	failing[action] = core.Failing{Since: cmp.Or(failing[action].Since, now), Error: failure}
	if failure == "" {
		delete(failing, action)
	}
	r.Failing = failing
}

// waitsFor returns the job that must end before another one runs; nil: none. A prune would delete files that a restore
// is about to read, so it steps back, and starts again afterwards. A backup does not wait for a drill.
func waitsFor(running []core.BackupJob, job *core.BackupJob) *core.BackupJob {
	if job.Action == core.BackupRestore {
		return nil
	}
	isEarlier := true
	for i, other := range running {
		isEarlier = isEarlier && other.Name != job.Name
		if job.Action == core.BackupCreate && other.Action.UsesSandbox() {
			continue
		}
		isRestore := other.Action == core.BackupRestore
		if isRestore && job.Action == core.BackupPrune || !isRestore && isEarlier {
			return &running[i]
		}
	}
	return nil
}

// jobView adds what a job does now.
func (s *Service) jobView(r state.Reader, job core.BackupJob) core.BackupJobView {
	view := core.BackupJobView{BackupJob: job, Transfers: transfersOf(r, job.Name)}
	var doing []string
	for _, t := range view.Transfers {
		text := t.Text() + ": " + string(t.State)
		if status, _ := state.BackupStatuses.Get(r, t.ID()); status.Total > 0 {
			text += fmt.Sprintf(" (%d of %d MiB)", status.Done>>20, status.Total>>20)
		}
		if trouble := undoTrouble(r, &t); trouble != "" {
			text += fmt.Sprintf(" (node %s retries: %s. To start with the files as they are: instar backup cancel %s)",
				t.Node, trouble, job.Name)
		}
		if !t.State.Over() {
			doing = append(doing, text)
		}
	}
	switch other := waitsFor(runningJobs(r), &job); {
	case !job.IsRunning():
	case other != nil:
		view.Progress = fmt.Sprintf("waiting for the job %s (%s)", other.Name, other.Action)
	case len(doing) > 0:
		view.Progress = english.Some(doing, 3)
	case job.Action == core.BackupCreate && len(view.Transfers) > 0:
		view.Progress = "saving the state of the cluster"
	default:
		view.Progress = cmp.Or(s.progress.get(job.Name), "running")
	}
	return view
}
