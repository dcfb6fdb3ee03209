package drills

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// A schedule replaces its older backup, and leaves the manual one. restic itself reads what stays. A drill passes the
// backup with the orders, and fails the one without them.
func TestStoryOfBackups(t *testing.T) {
	soak.Only(t, soak.Story)
	t.Parallel()
	s := newSite(t, processTarget)
	s.ApplyDiary(harness.Diary{
		Name: "db", Volume: "data", Word: "x", InVolume: "shared = true", // with the task
		More: "instances = \"single\"\n" + drillTask("grep second data/orders"),
	})
	write := func(orders string) {
		harness.ScriptIn(t, filepath.Join(s.Node.DataDir(), "volumes/db/data/1"), "echo "+orders+" >orders")
	}
	write("manual")
	s.backUp()

	write("first")
	s.awaitScheduledBackup()
	write("second")
	s.awaitScheduledBackup()
	s.Must("backup", "schedule", "often", "-delete")

	stored := harness.ScriptIn(t, t.TempDir(), fmt.Sprintf(`export RESTIC_REPOSITORY=%q RESTIC_PASSWORD_FILE=%q
		for id in $(restic --no-cache --no-lock snapshots --tag service=db | grep -oE '^[0-9a-f]{8}'); do
		  restic --no-cache --no-lock restore $id --target $id >/dev/null
		  find $id -name orders -exec cat {} +
		done | uniq`, s.repository, s.password))
	if stored != "manual\nsecond\n" {
		t.Fatalf("restic finds the orders %q, want those of the manual and of the second scheduled backup", stored)
	}

	write("live")
	s.expect(0, "backup drill", "db: passed")
	s.Must("backup", "create")
	write("second")
	s.expect(1, "backup drill", "db: failed: task check: exited with status 1")
}

// awaitScheduledBackup makes the schedule due, and waits until a backup has begun after that, and its prune has ended.
func (s *site) awaitScheduledBackup() {
	s.Helper()
	since := time.Now()
	s.ScheduleNow("often", "-keep-last", "1")

	s.Await("the end of a backup and its prune", func() bool {
		jobs, err := s.Node.API.BackupJobs(s.Context(), client.List{})
		harness.FailOn(s.T, err)
		slices.SortFunc(jobs.Items, func(a, b core.BackupJobView) int { return a.Created.Compare(b.Created) })

		backup := slices.IndexFunc(jobs.Items, func(j core.BackupJobView) bool {
			return j.Action == core.BackupCreate && j.Created.After(since)
		})
		return backup >= 0 && slices.ContainsFunc(jobs.Items[backup:], func(j core.BackupJobView) bool {
			return j.Action == core.BackupPrune && !j.IsRunning()
		})
	})
}
