package repository

import (
	"os"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

func TestScheduleDoesNotWaitForAWrongDate(t *testing.T) {
	for _, wrong := range []core.BackupSchedule{{Since: day(50)}, {Since: day(1), Began: day(50)}} {
		s := newStore(t)
		wrong.Name, wrong.At = "wrong", "@daily"
		s.edit(func(r *core.BackupRepository) {
			r.Schedules = []core.BackupSchedule{{Name: "right", At: "@daily", Since: s.now()}, wrong}
		})

		_, err := s.beginDue(t.Context())
		s.must(err)
		if got := s.stored().Schedules[1]; !got.Began.Equal(s.now()) || got.Since.After(s.now()) {
			t.Errorf("%+v has become %+v", wrong, got)
		}
	}
}

func TestScheduledChecksReadEachPackInTurn(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	need.Program(t, "restic")
	made := newStore(t)
	made.must(made.repo.Init(t.Context()))
	made.backUp("1", core.BackupSummary{ClusterID: ownCluster})

	s, within := made.copyOf(t, "1 1db"), core.Duration(day(3).Sub(day(1)))
	s.edit(func(r *core.BackupRepository) {
		r.Schedules = []core.BackupSchedule{{Name: "s", At: "@daily", Since: day(1), CheckWithin: &within}}
	})
	check := func(times int, want core.BackupAction) {
		t.Helper()
		for range times {
			t.Log(s.runJob(core.BackupJob{Action: core.BackupCheck, Schedule: "s", Percent: 50}))
		}
		if failing := s.stored().Failing; len(failing) != 1 || failing[want].Error == "" {
			t.Fatalf("failing: %v, want %s", failing, want)
		}
	}

	// A store that is unreachable is not damaged.
	s.must(os.Rename(s.repo.Address, s.repo.Address+"-away"))
	check(1, core.BackupScheduledCheck)
	s.must(os.Rename(s.repo.Address+"-away", s.repo.Address))

	data, _ := s.packs("1db")
	s.flip(data, 100)
	check(2, core.BackupCheck)
}
