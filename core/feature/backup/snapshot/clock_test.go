package snapshot

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func TestClockThatIsAheadExpiresOneFile(t *testing.T) {
	const day = 24 * time.Hour
	today := time.Date(2026, 1, 10, 0, 0, 0, 0, time.UTC)
	now := today.Add(30 * day)
	files := []core.SnapshotFile{{Time: now}}
	for age := range 7 {
		files = append(files, core.SnapshotFile{Time: today.AddDate(0, 0, -age)})
	}

	expired := Expired(files, 0, spanOf(files, day, 7*day, now), now)
	if len(expired) != 1 || !expired[0].Time.Equal(files[7].Time) {
		t.Errorf("expired: %v", expired)
	}
}
