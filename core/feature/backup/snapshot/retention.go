package snapshot

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// Expired returns the files that exceed a retention: all but the newest keep files of each generation, and all that are
// older than keepFor. Zero means no limit, and the newest file always stays. A restore starts another generation:
// earlier snapshots may be needed again if the restore was a mistake. A file that is dated in the future has no known
// age: it stays, and takes the place of no other.
func Expired(files []core.SnapshotFile, keep int, keepFor time.Duration, now time.Time) []core.SnapshotFile {
	newest := slices.DeleteFunc(slices.Clone(files), func(f core.SnapshotFile) bool { return core.IsFuture(f.Time, now) })
	slices.SortFunc(newest, func(a, b core.SnapshotFile) int {
		if c := b.Time.Compare(a.Time); c != 0 {
			return c
		}
		return int(int64(b.Seq) - int64(a.Seq))
	})
	var out []core.SnapshotFile
	kept := map[string]int{}
	for i, f := range newest {
		generation := generationOf(f.Name)
		tooMany := keep > 0 && kept[generation] >= keep
		kept[generation]++
		tooOld := keepFor > 0 && now.Sub(f.Time) > keepFor
		if i > 0 && (tooMany || tooOld) {
			out = append(out, f)
		}
	}
	return out
}

// spanOf returns the age up to which a schedule keeps files; they have the newest first. It is more than keepFor if
// fewer would stay than the schedule makes in that time. Otherwise one run with a clock that is ahead deletes them all.
func spanOf(files []core.SnapshotFile, every, keepFor time.Duration, now time.Time) time.Duration {
	wanted := min(int(keepFor/every), len(files))
	if wanted == 0 || !core.IsFuture(now, files[wanted-1].Time.Add(keepFor)) {
		return keepFor
	}
	return now.Sub(files[wanted-1].Time) + every/2
}

// retention returns how many snapshots of a place stay, and for how long. Zero means no limit. A file does not name its
// schedule, so all files stay as long as those of the schedule that reaches back furthest.
func retention(schedules []core.Schedule) (keep int, keepFor time.Duration) {
	if len(schedules) == 1 {
		return schedules[0].Keep, schedules[0].KeepFor.Std()
	}
	var longest time.Duration
	allByAge := true
	for i := range schedules {
		s := &schedules[i]
		reach := s.KeepFor.Std()
		if byCount := time.Duration(s.Keep) * s.Every.Std(); byCount > 0 && (reach == 0 || byCount < reach) {
			reach = byCount
		}
		if reach == 0 {
			return 0, 0
		}
		longest, keepFor, allByAge = max(longest, reach), max(keepFor, s.KeepFor.Std()), allByAge && s.KeepFor > 0
	}
	for i := range schedules {
		keep += int(longest/schedules[i].Every.Std()) + 1
	}
	if !allByAge {
		keepFor = 0
	}
	return keep, keepFor
}
