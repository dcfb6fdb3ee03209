package retention

import (
	"maps"
	"slices"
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
		// One clock was ahead.
		{core.BackupKeep{Last: 1}, "", "03-02t05 04-01t04 03-02t03", "04-01t04 03-02t03"},
		{core.BackupKeep{Monthly: 2}, "", "03-02t05 04-01t04 03-02t03 02-28t03 01-31t03", "03-02t03 01-31t03"},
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

func TestLastGood(t *testing.T) {
	backups := []core.BackupSummary{
		{Name: "c", Time: time.Unix(30, 0)}, {Name: "b", Time: time.Unix(20, 0)}, {Name: "a", Time: time.Unix(10, 0)},
	}
	for name, c := range map[string]struct {
		outcome   core.DrillOutcome
		scheduled *core.BackupDrillRequest
		failing   core.BackupAction
		want      string
	}{
		"one good drill by hand":    {core.DrillPassed, nil, core.BackupPrune, ""},
		"a failed drill by hand":    {core.DrillFailed, nil, "", "a"},
		"the next drill is to come": {core.DrillPassed, &core.BackupDrillRequest{}, "", "a"},
		"drills of another service": {core.DrillPassed, &core.BackupDrillRequest{Services: []string{"web"}}, "", ""},
		"a failed check":            {core.DrillPassed, nil, core.BackupCheck, "a b"},
	} {
		r := &core.BackupRepository{
			Schedules: []core.BackupSchedule{{Drill: c.scheduled}},
			Failing:   map[core.BackupAction]core.Failing{c.failing: {Since: time.Unix(25, 0)}},
			Drills:    map[string]core.LastDrill{"db": {ServiceDrill: core.ServiceDrill{Outcome: c.outcome}, GoodBackup: "a"}},
		}
		if got := strings.Join(slices.Sorted(maps.Keys(LastGood(r, backups))), " "); got != c.want {
			t.Errorf("%s: %q stay, want %q", name, got, c.want)
		}
	}
}

func TestCheckShares(t *testing.T) {
	for at, want := range map[string]int{"@daily": 30, "@weekly": 5, "@yearly": 1, "@hourly": 256} {
		s := core.BackupSchedule{At: at, Since: time.Unix(1<<30, 0)}
		if got := CheckShares(&s); got != want {
			t.Errorf("%s: %d shares, want %d", at, got, want)
		}

		s.CheckWithin = new(core.Duration)
		if got := CheckShares(&s); got != 0 {
			t.Errorf("%s without checks: %d shares", at, got)
		}
	}
}
