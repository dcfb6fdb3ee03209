package snapshot

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func TestRetention(t *testing.T) {
	const day = 24 * time.Hour
	schedule := func(every time.Duration, keep int, keepFor time.Duration) core.Schedule {
		return core.Schedule{Every: core.Duration(every), Keep: keep, KeepFor: core.Duration(keepFor)}
	}
	for name, c := range map[string]struct {
		schedules []core.Schedule
		keep      int
		keepFor   time.Duration
	}{
		"removed meanwhile":  {nil, 0, 0},
		"alone":              {[]core.Schedule{schedule(time.Hour, 24, day)}, 24, day},
		"hourly and nightly": {[]core.Schedule{schedule(time.Hour, 24, 0), schedule(day, 7, 0)}, 7*24 + 1 + 7 + 1, 0},
		"one keeps all":      {[]core.Schedule{schedule(time.Hour, 24, 0), schedule(day, 0, 0)}, 0, 0},
		"both by age":        {[]core.Schedule{schedule(time.Hour, 0, day), schedule(day, 0, 2*day)}, 49 + 3, 2 * day},
		"one by age":         {[]core.Schedule{schedule(time.Hour, 0, day), schedule(day, 2, 0)}, 49 + 3, 0},
	} {
		if keep, keepFor := retention(c.schedules); keep != c.keep || keepFor != c.keepFor {
			t.Errorf("%s: %d for %s, want %d for %s", name, keep, keepFor, c.keep, c.keepFor)
		}
	}
}
