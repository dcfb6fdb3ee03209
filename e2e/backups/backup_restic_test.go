package backups

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

func TestBackupsOfAScheduleExpire(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	repository, password := harness.ResticPlace(t)
	c.ApplyDiary(harness.Diary{Name: "db", Volume: "data", Word: "one"})
	c.Must("backup", "init", repository, "-password-file", password)
	for _, result := range []string{"no backup has expired", "deleted 1 backup"} {
		c.ScheduleNow("often", "-keep-last", "1")
		c.Await(result, func() bool {
			jobs, err := c.Node.API.BackupJobs(t.Context(), client.List{})
			harness.FailOn(t, err)
			for _, job := range jobs.Items {
				if job.Result == result && job.Failure == "" {
					return true
				}
			}
			return false
		})
	}
	c.Must("backup", "schedule", "often", "-delete")
	c.MustContain(c.Must("backup", "check"), "no errors")
	c.Must("backup", "restore", "db", "-as", "old", "-yes")
	c.WantDiary("old/data/1", "one")
}

func TestBackupOutlivesLeaderNodeAndSite(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m := harness.NewMoving(t)
	repository, password := harness.ResticPlace(t)
	at := func(i int, args ...string) string {
		t.Helper()
		out, err := m.Nodes[i].CLI(m.Ctx, args...)
		if err != nil {
			t.Fatalf("instar %v: %v\n%s", args, err, out)
		}
		return out
	}
	if m.Home() != 2 {
		at(0, "volume", "move", "db", "-to", "n3", "-yes")
	}
	_, end := m.Write(0)
	end()
	rows := m.Lines()
	hasRows := func(i int) bool {
		files, _ := filepath.Glob(filepath.Join(m.Nodes[i].DataDir(), "volumes/db/data/[0-9]*/ledger"))
		return len(files) == 1 && harness.ScriptIn(t, "/", "cat "+files[0]) == rows
	}
	at(1, "backup", "init", repository, "-password-file", password)

	leader, err := m.Leader(m.Ctx)
	harness.FailOn(t, err)
	job, err := m.Nodes[leader].API.CreateBackup(m.Ctx, client.Write{})
	harness.FailOn(t, err)
	harness.FailOn(t, m.Nodes[leader].Kill())
	harness.FailOn(t, m.Nodes[leader].StartAgain(m.Ctx))
	m.Await(t, "the end of the backup", func() bool {
		now, err := m.Nodes[0].API.BackupJob(m.Ctx, job.Name)
		return err == nil && !now.IsRunning()
	})
	if out := at(0, "backup", "show"); strings.Contains(out, "lacks") || !strings.Contains(out, "configuration of n3") {
		t.Fatal(out)
	}

	harness.FailOn(t, m.Nodes[2].Teardown(m.Ctx))
	m.Refuses("volume db/data: node n3", "backup", "create")
	m.Refuses("instar cluster remove n3", "backup", "restore", "db", "-yes")
	at(0, "cluster", "remove", "n3", "-wait", "-yes")
	m.Await(t, "the advice", func() bool {
		status, _ := m.Nodes[0].CLI(m.Ctx, "status")
		return strings.Contains(status, "instar backup restore db")
	})
	at(0, "backup", "restore", "db", "-yes")
	if !hasRows(m.Home()) {
		t.Fatal("the rows are not back on another node")
	}

	for _, n := range m.Nodes[:2] {
		harness.FailOn(t, n.Teardown(m.Ctx))
	}
	harness.FailOn(t, os.RemoveAll(m.Nodes[0].DataDir()))
	harness.FailOn(t, os.Remove(m.Program))
	harness.FailOn(t, m.Nodes[0].Start(m.Ctx))
	at(0, "backup", "restore", "-all", "-yes", "-repository", repository, "-password-file", password)
	at(0, "service", "scale", "db", "1", "-wait", "-timeout", "2m")
	if !hasRows(0) || m.Lines() != rows {
		t.Error("the rows are not back on an empty machine")
	}
}
