// Package retention decides when a backup is due, which backups have expired or must stay, and what is wrong with a
// repository. restic's own policies would judge each part of a backup by itself.
package retention

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/crontab"
)

// Expired returns the names of the backups that their schedules do not keep. backups has the newest first. Those
// without a schedule stay.
//
// A backup that lacks something never displaces one that has it. So the rules apply to all backups, again to the
// complete ones, and again to those that have what the newest one lacks.
func Expired(schedules []core.BackupSchedule, backups []core.BackupSummary) (names []string) {
	for _, s := range schedules {
		own := where(backups, func(b core.BackupSummary) bool { return b.Schedule == s.Name })
		zone, err := time.LoadLocation(s.Zone)
		if err != nil || len(own) == 0 || s.Keep == (core.BackupKeep{}) {
			continue
		}
		kept := slices.Concat(keep(s.Keep, zone, own),
			keep(s.Keep, zone, where(own, func(b core.BackupSummary) bool { return len(b.Lacks) == 0 })))
		for _, what := range own[0].Lacks {
			having := where(own, func(b core.BackupSummary) bool { return !slices.Contains(b.Lacks, what) })
			kept = append(kept, keep(s.Keep, zone, having)...)
		}
		for _, b := range own {
			if !slices.Contains(kept, b.Name) {
				names = append(names, b.Name)
			}
		}
	}
	return names
}

// LastGood says, by name, why a backup must not expire: all newer ones may be useless (I15).
func LastGood(r *core.BackupRepository, backups []core.BackupSummary) map[string]string {
	reasons := map[string]string{}
	check, checkFails := r.Failing[core.BackupCheck]
	if checkFails {
		isEarlier := false
		for _, b := range backups {
			isEarlier = isEarlier || b.Time.Before(check.Since)
			if isEarlier {
				reasons[b.Name] = "a check has failed, and newer backups may be damaged"
			}
		}
	}

	for _, service := range slices.Sorted(maps.Keys(r.Drills)) {
		last := r.Drills[service]
		// One drill by hand must not keep a backup forever.
		isInDoubt := checkFails || last.Outcome == core.DrillFailed || hasScheduledDrill(r, service)
		if isInDoubt && last.GoodBackup != "" {
			reasons[last.GoodBackup] = "it is the last one with a good drill of " + service
		}
	}
	return reasons
}

// CheckRemoval refuses to remove a backup by hand that may be the last good one. It allows more than LastGood: a check
// passes only when the damaged backups are gone, and a scheduled drill by itself is no reason for doubt.
func CheckRemoval(r *core.BackupRepository, backups []core.BackupSummary, name string) error {
	_, checkFails := r.Failing[core.BackupCheck]
	for _, service := range slices.Sorted(maps.Keys(r.Drills)) {
		if last := r.Drills[service]; last.Fallback() == name || checkFails && last.GoodBackup == name {
			return core.Errorf(core.CodeConflict, "%s is the last backup with a good drill of %s", name, service).
				WithHint("it can go when a newer one passes: `%s`, then `%s`", core.Command("backup create"),
					core.Command("backup drill", service))
		}
	}

	isUndamaged := func(b core.BackupSummary) bool { return b.Name == name && len(b.Damaged) == 0 }
	if why := LastGood(r, backups)[name]; checkFails && why != "" && slices.ContainsFunc(backups, isUndamaged) {
		return core.Errorf(core.CodeConflict, "%s may be the last good backup: %s", name, why).
			WithHint("it can go when `%s` passes. First make a new backup, and remove those that `%s` shows as damaged",
				core.Command("backup check"), core.Command("backup list"))
	}
	return nil
}

func hasScheduledDrill(r *core.BackupRepository, service string) bool {
	return slices.ContainsFunc(r.Schedules, func(s core.BackupSchedule) bool {
		return s.Drill != nil && (len(s.Drill.Services) == 0 || slices.Contains(s.Drill.Services, service))
	})
}

func where(all []core.BackupSummary, passes func(core.BackupSummary) bool) []core.BackupSummary {
	return slices.DeleteFunc(slices.Clone(all), func(b core.BackupSummary) bool { return !passes(b) })
}

// keep returns the names of the backups that one of the rules keeps. One that is dated after the newest has no known
// period, so it takes the place of no other.
func keep(k core.BackupKeep, zone *time.Location, backups []core.BackupSummary) (names []string) {
	left := [...]int{k.Last, k.Daily, k.Weekly, k.Monthly, k.Yearly}
	var filled [len(left)][]string
	for _, b := range backups {
		at := b.Time.In(zone)
		periods := [...]string{
			b.Name, at.Format(time.DateOnly), fmt.Sprint(at.ISOWeek()), at.Format("2006-01"), at.Format("2006"),
		}

		for rule, period := range periods {
			if left[rule] == 0 || slices.Contains(filled[rule], period) {
				continue
			}

			names = append(names, b.Name)
			if period == b.Name || !b.Time.After(backups[0].Time) {
				left[rule], filled[rule] = left[rule]-1, append(filled[rule], period)
			}
		}
	}
	return names
}

// Next returns when a schedule begins its next backup. If times were missed, that has passed, and one backup makes up
// for all of them. Zero: the schedule is not valid.
func Next(s *core.BackupSchedule) time.Time { return firstAfter(s, s.Began) }

func firstAfter(s *core.BackupSchedule, at time.Time) time.Time {
	times, err := crontab.ParseSchedule(s.At, s.Zone)
	if err != nil {
		return time.Time{}
	}
	if at.Before(s.Since) {
		at = s.Since
	}
	return times.Next(at)
}

const (
	defaultCheckWithin = 30 * 24 * time.Hour
	maxCheckShares     = 256 // restic's limit
)

// CheckShares returns how many checks of a schedule read all data together; 0: it has no checks.
func CheckShares(s *core.BackupSchedule) (shares int) {
	within := defaultCheckWithin
	if s.CheckWithin != nil {
		within = s.CheckWithin.Std()
	}

	at := firstAfter(s, s.Since)
	for end := at.Add(within); at.Before(end) && shares < maxCheckShares; at = firstAfter(s, at) {
		shares++
	}
	return shares
}

// grace is the time that a backup may take before it is overdue.
const grace = 6 * time.Hour

// Deadline returns when a backup is overdue, unless a complete one is made; zero: there is no schedule.
func Deadline(r *core.BackupRepository) (deadline time.Time) {
	for i := range r.Schedules {
		due := firstAfter(&r.Schedules[i], r.Complete)
		if !due.IsZero() && (deadline.IsZero() || due.Add(grace).Before(deadline)) {
			deadline = due.Add(grace)
		}
	}
	return deadline
}

// DrillDeadline returns when the drill of a schedule is overdue; zero: never. It gets as much time as its backup.
func DrillDeadline(s *core.BackupSchedule) time.Time {
	due := firstAfter(s, s.Drilled)
	if s.Drill == nil || due.IsZero() {
		return time.Time{}
	}
	return due.Add(2 * grace)
}
