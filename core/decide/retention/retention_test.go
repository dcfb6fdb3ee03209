package retention

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func TestExpired(t *testing.T) {
	for _, c := range []struct {
		keep                   core.BackupKeep
		zone, backups, expired string // a backup is MONTH-DAYtHOUR, with /WHAT for each thing that it lacks
	}{
		{core.BackupKeep{}, "", "03-02t03 03-01t03", ""},
		{core.BackupKeep{Last: 2}, "", "03-02t05 03-02t04 03-02t03", "03-02t03"},
		{core.BackupKeep{Daily: 2}, "", "03-02t03 03-01t23 03-01t03", "03-01t03"},
		{core.BackupKeep{Daily: 2}, "Europe/Berlin", "03-02t03 03-01t23 03-01t03", "03-01t23"},
		{core.BackupKeep{Daily: 1, Monthly: 2}, "", "03-02t03 03-01t03 02-28t03 01-31t03", "03-01t03 01-31t03"},
		{core.BackupKeep{Last: 1}, "", "03-04t03/a 03-03t03/a 03-02t03 03-01t03", "03-03t03 03-01t03"},
		{core.BackupKeep{Last: 1}, "", "03-03t03/a/b 03-02t03/a 03-01t03/a", "03-01t03"},
	} {
		var backups []core.BackupSummary
		for text := range strings.FieldsSeq(c.backups) {
			parts := strings.Split(text, "/")
			at, err := time.Parse("2006-01-02t15", "2026-"+parts[0])
			if err != nil {
				t.Fatal(err)
			}
			backups = append(backups, core.BackupSummary{Name: parts[0], Time: at, Schedule: "s", Lacks: parts[1:]})
		}
		backups = append(backups, core.BackupSummary{Name: "by-hand"})
		got := Expired([]core.BackupSchedule{{Name: "s", Zone: c.zone, Keep: c.keep}}, backups)
		if strings.Join(got, " ") != c.expired {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestOnlyACompleteBackupMovesTheDeadline(t *testing.T) {
	day := func(d, hour int) time.Time { return time.Date(2026, 3, d, hour, 0, 0, 0, time.UTC) }
	r := core.BackupRepository{Schedules: []core.BackupSchedule{{At: "0 3 * * *", Since: day(1, 12), Began: day(4, 3)}}}
	if got := Deadline(&r); !got.Equal(day(2, 9)) {
		t.Errorf("after failed backups: %v", got)
	}
	r.Complete = day(4, 3)
	if got := Deadline(&r); !got.Equal(day(5, 9)) {
		t.Errorf("after a complete one: %v", got)
	}
}
