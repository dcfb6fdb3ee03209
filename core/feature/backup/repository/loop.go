package repository

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/backups"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// maxReason limits the characters of a result in the reason of a record. The job has the whole text.
const maxReason = 250

// Loop returns the loop that begins scheduled backups, and runs all jobs.
func (s *Service) Loop() loop.Loop {
	return loop.Loop{
		Name:    "backups",
		Watches: []core.Kind{core.KindBackupRepository, core.KindBackupJob},
		Writes: []core.Kind{
			core.KindBackupRepository, core.KindBackupJob, core.KindBackupTransfer, core.KindBackupStatus,
			core.KindVolume, core.KindVolumeSnapshot, core.KindVolumeRestore, core.KindInstance, core.KindService,
		},
		Every: time.Minute,
		Start: func(term *loop.Term) loop.Reconciler { return &runner{Service: s, term: term} },
	}
}

// runner runs the jobs during one term.
type runner struct {
	*Service
	term     *loop.Term
	previous atomic.Pointer[predecessors] // of the last backup in this term
}

// Round stops the jobs that must not run, and starts those that can.
func (r *runner) Round(ctx context.Context, _ loop.Due) (time.Duration, error) {
	running := runningJobs(r.State.View())
	ready := slices.DeleteFunc(slices.Clone(running), func(j core.BackupJob) bool { return waitsFor(running, &j) != nil })
	for name := range r.term.Jobs.Running() {
		if !slices.ContainsFunc(ready, func(j core.BackupJob) bool { return j.Name == name }) {
			r.term.Jobs.Stop(name)
		}
	}
	for _, job := range ready {
		r.term.Jobs.StartThen(job.Name, func(ctx context.Context) { r.run(ctx, job.Name) }, r.term.Wake)
	}
	if err := r.deleteLateReports(ctx); err != nil {
		return 0, err
	}
	next, err := r.beginDue(ctx)
	return loop.Until(next, r.Now()), err
}

func (r *runner) deleteLateReports(ctx context.Context) error {
	return r.write(ctx, func(tx *state.Tx) error {
		for id := range state.BackupStatuses.All(r.State.View()) {
			if state.BackupTransfers.Seq(tx, id) == 0 && state.BackupStatuses.Seq(tx, id) != 0 {
				state.BackupStatuses.Delete(tx, id)
			}
		}
		return nil
	})
}

// write commits a step of a job. It repeats it while the store is unavailable.
func (r *runner) write(ctx context.Context, step func(*state.Tx) error) error {
	pause := retry.Backoff{First: 200 * time.Millisecond, Most: 10 * time.Second}
	for {
		_, err := r.State.Update(ctx, core.VerbBackupAdvance.By(loop.Principal, ""), step)
		if !core.Retryable(err) || pause.Wait(ctx) != nil {
			return err
		}
	}
}

// run does a job, and stores its result.
func (r *runner) run(ctx context.Context, name string) {
	job, _ := state.BackupJobs.Get(r.State.View(), name)
	var saved *core.Backup
	var err error
	switch {
	case !job.IsRunning():
		return
	case job.Action == core.BackupCreate:
		saved, err = r.create(ctx, &job)
	case job.Action == core.BackupRestore:
		err = r.restore(ctx, &job)
	case job.Action == core.BackupCheck:
		err = r.check(ctx, &job)
	case job.Action == core.BackupPrune:
		err = r.prune(ctx, &job)
	case job.Action.UsesSandbox():
		err = r.drill(ctx, &job)
	}
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		job.Failure = backups.Describe(err)
		r.term.Log.Warn("a job has failed", "job", name, "action", job.Action, "error", err)
	}
	err = r.write(ctx, func(tx *state.Tx) error { return r.finish(tx, &job, saved) })
	if err != nil && ctx.Err() == nil {
		r.term.Log.Warn("cannot store the result of a job, so it runs again", "job", name, "error", err)
		_ = retry.Pause(ctx, time.Minute) // the only error is that of ctx
	}
}

// finish ends a job that was not cancelled. After a scheduled backup, it begins a check, a prune and a drill.
func (r *runner) finish(tx *state.Tx, job *core.BackupJob, saved *core.Backup) error {
	if current, _ := state.BackupJobs.Get(tx, job.Name); !current.IsRunning() {
		return nil
	}
	verb := core.VerbBackupDone
	if job.Failure != "" {
		verb = core.VerbBackupFailed
	}
	tx.Describe(verb, fmt.Sprintf("%.*s", maxReason, cmp.Or(job.Failure, job.Result)))
	r.end(tx, *job)

	if job.Action.UsesSandbox() {
		if job.Action == core.BackupRehearse || job.Drill.From != "" {
			return nil // it says nothing about the newest backup
		}
		return change(tx, func(stored *core.BackupRepository) error {
			noteDrill(tx, stored, job, r.now())
			return nil
		})
	}

	if job.Action == core.BackupCheck {
		return change(tx, func(stored *core.BackupRepository) error {
			r.noteCheck(stored, job)
			return nil
		})
	}

	if saved != nil { // before the prune, which deletes less after a failed check
		r.beginScheduledCheck(tx, verb.By(loop.Principal, ""), job.Schedule)
	}
	if prune := r.newJob(verb.By(loop.Principal, ""), core.BackupPrune); job.Schedule != "" && mayBegin(tx, &prune) {
		state.BackupJobs.Put(tx, prune.Name, prune) // also after a failure, because the store may be full
	}
	if saved != nil {
		r.beginScheduledDrill(tx, verb.By(loop.Principal, ""), job.Schedule)
	}

	if job.Action == core.BackupRestore {
		return nil
	}
	return change(tx, func(stored *core.BackupRepository) error {
		noteFailure(stored, job.Action, job.Failure, r.now())
		if saved != nil {
			noteSaved(tx, stored, saved)
		}
		return nil
	})
}

// noteSaved records which of the existing volumes have a backup.
func noteSaved(r state.Reader, stored *core.BackupRepository, backup *core.Backup) {
	if len(backup.Missing) == 0 {
		stored.Complete = backup.Time
	}
	stored.Unsaved = backup.Unsaved[:min(len(backup.Unsaved), mostUnsaved)]
	stored.Sizes = sizesOf(backup)

	earlier := stored.Saved
	stored.Saved = map[string]time.Time{}
	for id, at := range earlier {
		if vol, _ := state.Volumes.Get(r, id); vol.Exists() {
			stored.Saved[id] = at
		}
	}
	for i := range backup.Parts {
		stored.NoteSaved(&backup.Parts[i])
	}
}
