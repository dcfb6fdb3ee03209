package losses_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/observe/losses"
	"github.com/instarhq/instar/core/state"
)

func TestCheckShowsDrills(t *testing.T) {
	noon := time.Date(2026, 12, 24, 12, 0, 0, 0, time.UTC)
	last := func(outcome core.DrillOutcome) core.LastDrill {
		return core.LastDrill{At: noon.Add(-time.Hour), ServiceDrill: core.ServiceDrill{
			Outcome: outcome, DataAge: core.Duration(40 * time.Second), ServedAfter: core.Duration(12 * time.Second),
		}}
	}
	schedule := func(name string, ago time.Duration) core.BackupSchedule {
		return core.BackupSchedule{Name: name, At: "0 3 * * *", Drill: &core.BackupDrillRequest{}, Drilled: noon.Add(-ago)}
	}

	s := state.New(coretest.NewStore())
	go func() { _ = s.Run(t.Context()) }() // ends with the test
	_, err := s.Update(t.Context(), core.VerbBackupDone.By("test", ""), func(tx *state.Tx) error {
		for _, name := range []string{"good", "bad", "again"} {
			state.Services.Put(tx, name, core.Service{Format: 1, Name: name})
		}
		state.Revisions.Put(tx, "again/1", core.Revision{Format: 1, Service: "again", Number: 1, Created: noon})
		state.BackupRepositories.Put(tx, core.BackupRepositoryObject, core.BackupRepository{
			Format: 1, Schedules: []core.BackupSchedule{schedule("late", 48*time.Hour), schedule("punctual", 24*time.Hour)},
			Drills: map[string]core.LastDrill{
				"good": last(core.DrillPassed), "bad": last(core.DrillFailed),
				"again": last(core.DrillPassed), "deleted": last(core.DrillFailed),
			},
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	var got strings.Builder
	for _, r := range losses.Check(&losses.Facts{View: s.View(), Status: &core.ClusterStatus{Leader: "n1"}, Now: noon}) {
		fmt.Fprintln(&got, r.Code, r.Severity, r.Message)
	}
	for text, isWanted := range map[string]bool{
		"passed; the data was 40s old; it served after 12s": true,
		"drill_failed critical the drill of bad":            true,
		"drill_overdue warning the drill of schedule late":  true,
		"no drill has tested the backup of again":           true,
		"punctual": false,
		"deleted":  false,
	} {
		if strings.Contains(got.String(), text) != isWanted {
			t.Errorf("want %q: %t, in\n%s", text, isWanted, &got)
		}
	}
}
