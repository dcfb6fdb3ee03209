package repository

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/crontab"
	"github.com/instarhq/instar/core/decide/retention"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// Schedule creates or changes a schedule.
func (s *Service) Schedule(ctx context.Context, meta core.Meta, want core.BackupSchedule) (core.Receipt, error) {
	if err := core.CheckName("schedule", want.Name); err != nil {
		return core.Receipt{}, err
	}
	if _, err := crontab.ParseSchedule(want.At, want.Zone); err != nil {
		return core.Receipt{}, err
	}
	if k := want.Keep; min(k.Last, k.Daily, k.Weekly, k.Monthly, k.Yearly) < 0 {
		return core.Receipt{}, core.Errorf(core.CodeInvalid, "the number of backups to keep must not be negative")
	}
	if want.CheckWithin != nil {
		if *want.CheckWithin < 0 {
			return core.Receipt{}, core.Errorf(core.CodeInvalid, "the time for checks must not be negative")
		}
		if err := state.CheckLevel(s.State.View(), "a time for the checks of a schedule", core.LevelVerified); err != nil {
			return core.Receipt{}, err
		}
	}
	if want.Drill != nil {
		if want.Drill.From != "" {
			return core.Receipt{}, core.Errorf(core.CodeInvalid, "the drill of a schedule takes the newest backup")
		}
		if err := checkDrill(s.State.View(), want.Drill); err != nil {
			return core.Receipt{}, err
		}
	}

	return s.update(ctx, meta, func(r *core.BackupRepository) error {
		if r.AppendOnly && want.Keep != (core.BackupKeep{}) {
			return core.Errorf(core.CodeConflict, "the repository is append-only, so all backups stay").
				WithHint("set the schedule without the flags -keep-…")
		}
		want.Since, want.Began, want.Drilled = s.now(), time.Time{}, time.Time{}
		if want.Drill != nil {
			want.Drilled = want.Since
		}

		old, _ := findSchedule(r, want.Name)
		want.Checks = old.Checks
		if old.At == want.At && old.Zone == want.Zone {
			want.Since, want.Began = old.Since, old.Began
		}
		if old.Drill != nil {
			want.Drilled = old.Drilled
		}
		putSchedule(r, want)
		return nil
	})
}

// Unschedule deletes a schedule. Its backups stay.
func (s *Service) Unschedule(ctx context.Context, meta core.Meta, name string) (core.Receipt, error) {
	return s.update(ctx, meta, func(r *core.BackupRepository) error {
		others := without(r.Schedules, name)
		if len(others) == len(r.Schedules) {
			return core.Errorf(core.CodeNotFound, "no schedule of backups named %q", name).
				WithHint("`%s` lists the schedules", core.Command("backup status"))
		}
		r.Schedules = others

		// Only a schedule would try these again, so their problems end with the last one.
		if len(others) == 0 {
			noteFailure(r, core.BackupPrune, "", s.now())
			noteFailure(r, core.BackupScheduledCheck, "", s.now())
		}
		return nil
	})
}

func findSchedule(r *core.BackupRepository, name string) (core.BackupSchedule, bool) {
	for _, s := range r.Schedules {
		if s.Name == name {
			return s, true
		}
	}
	return core.BackupSchedule{}, false
}

func without(all []core.BackupSchedule, name string) []core.BackupSchedule {
	return slices.DeleteFunc(slices.Clone(all), func(s core.BackupSchedule) bool { return s.Name == name })
}

func putSchedule(r *core.BackupRepository, s core.BackupSchedule) {
	r.Schedules = append(without(r.Schedules, s.Name), s)
	slices.SortFunc(r.Schedules, func(a, b core.BackupSchedule) int { return strings.Compare(a.Name, b.Name) })
}

// restarted returns schedules as if they were set now.
func restarted(all []core.BackupSchedule, now time.Time) []core.BackupSchedule {
	all = slices.Clone(all)
	for i := range all {
		all[i].Since = now
	}
	return all
}

// beginDue begins the backup of the schedule that has waited longest. If none is due, it returns when one is.
func (s *Service) beginDue(ctx context.Context) (next time.Time, err error) {
	meta := core.VerbBackupCreate.By(loop.Principal, "")
	_, err = s.State.Update(ctx, meta, func(tx *state.Tx) error {
		next = time.Time{}
		stored, _ := state.BackupRepository(tx)
		job := s.newJob(meta, core.BackupCreate)
		if len(stored.Schedules) == 0 || !mayBegin(tx, &job) {
			return nil
		}
		first := slices.MinFunc(stored.Schedules, func(a, b core.BackupSchedule) int {
			return retention.Next(&a).Compare(retention.Next(&b))
		})

		// A schedule must not wait for a date that a wrong clock has given it.
		isAhead := func(at time.Time) bool { return at.After(job.Created.Add(time.Hour)) }
		misdated := slices.IndexFunc(stored.Schedules, func(s core.BackupSchedule) bool {
			return isAhead(s.Began) || isAhead(s.Since)
		})
		if misdated >= 0 {
			first = stored.Schedules[misdated]
			first.Since = job.Created
			if isAhead(first.Drilled) {
				first.Drilled = job.Created
			}
		} else if due := retention.Next(&first); due.IsZero() || due.After(job.Created) {
			next = due
			return nil
		}

		job.Schedule, first.Began = first.Name, job.Created
		putSchedule(&stored, first)
		state.BackupRepositories.Put(tx, core.BackupRepositoryObject, stored)
		tx.Describe(core.VerbBackupCreate, "for the schedule "+first.Name)
		return begin(tx, &job)
	})
	return next, err
}
