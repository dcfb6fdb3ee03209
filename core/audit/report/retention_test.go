package report

import (
	"slices"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestShorterRetentionIsARow(t *testing.T) {
	n := newNode(t)
	l := newLog(t, "dev/4f1c/1")
	l.on(2)
	for _, days := range []int{14, 14, 2} {
		l.write("ann", "backup.schedule", "", put(t, core.KindBackupRepository, "repository", core.BackupRepository{
			Schedules: []core.BackupSchedule{{Name: "nightly", At: "@daily", Keep: core.BackupKeep{Daily: days}}},
		}))
	}

	var got []string
	for _, row := range rows(n.build(t, l, func(r *Request) { r.Framework = "iso27001" }), backupsTopic.id) {
		got = append(got, row.Values["who"]+": "+row.Values["result"])
	}
	slices.Sort(got)
	want := []string{
		"ann: from “at @daily, keeps 14 daily” to “at @daily, keeps 2 daily”", "ann: new: at @daily, keeps 14 daily",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
