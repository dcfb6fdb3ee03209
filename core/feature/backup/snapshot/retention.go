package snapshot

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/platform/bucket"
	"github.com/instarhq/instar/core/platform/snapshotfile"
)

// Expired returns the files that exceed a retention: all but the newest keep files of each generation, and all that are
// older than keepFor. Zero means no limit, and the newest file always stays. A restore starts another generation:
// earlier snapshots may be needed again if the restore was a mistake.
func Expired(files []core.SnapshotFile, keep int, keepFor time.Duration, now time.Time) []core.SnapshotFile {
	newest := slices.Clone(files)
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

// findLastComplete returns the newest snapshot with the data of all volumes, if a newer one lacks some; otherwise an
// empty string. files are sorted, the newest first.
func findLastComplete(ctx context.Context, place *bucket.Bucket, files []core.SnapshotFile) (string, error) {
	for i, f := range files {
		switch has, err := readContent(ctx, place, f.Name); {
		case err != nil:
			return "", err
		case has == incomplete:
		case i == 0:
			return "", nil
		case has == allData:
			return f.Name, nil
		}
	}
	return "", nil
}

func readContent(ctx context.Context, place *bucket.Bucket, name string) (content, error) {
	if has := contentInName(name); has != "" {
		return has, nil
	}
	file, err := place.Get(ctx, name)
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }() // only read
	var manifest core.Manifest          // of a damaged file: it has no data, and lacks none
	if r, err := snapshotfile.Open(file, audit.Trust{}); err == nil {
		manifest = r.Manifest
		r.Close()
	}
	return contentOf(&manifest), nil
}

// spareLastComplete removes the result of findLastComplete from the expired files.
func spareLastComplete(
	ctx context.Context, place *bucket.Bucket, files, expired []core.SnapshotFile,
) ([]core.SnapshotFile, error) {
	if len(expired) == 0 {
		return expired, nil
	}
	name, err := findLastComplete(ctx, place, files)
	return slices.DeleteFunc(expired, func(f core.SnapshotFile) bool { return f.Name == name }), err
}
