package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/e2e/soak"
)

// resticPlace returns the address of a repository, and a file with its password as Windows saves it.
func resticPlace(t *testing.T) (repository, passwordFile string) {
	need.Program(t, "restic")
	dir := t.TempDir()
	failOn(t, os.WriteFile(filepath.Join(dir, "password"), []byte("\ufeffopen sesame\r\n"), 0o600))
	return filepath.Join(dir, "repository"), filepath.Join(dir, "password")
}

func scriptIn(t *testing.T, dir, script string) string {
	t.Helper()
	command := exec.Command("sh", "-ec", script)
	command.Dir = dir
	out, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

func TestBackupsOfAScheduleExpire(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := newCluster(t)
	repository, password := resticPlace(t)
	c.applyDiary(diary{name: "db", volume: "data", word: "one"})
	c.must("backup", "init", repository, "-password-file", password)
	c.must("backup", "schedule", "often", "-at", "* * * * *", "-keep-last", "1")
	for _, result := range []string{"no backup has expired", "deleted 1 backup"} {
		c.await(result, func() bool {
			jobs, err := c.node.API.BackupJobs(t.Context(), client.List{})
			failOn(t, err)
			for _, job := range jobs.Items {
				if job.Result == result && job.Failure == "" {
					return true
				}
			}
			return false
		})
	}
	c.must("backup", "schedule", "often", "-delete")
	c.mustContain(c.must("backup", "check"), "no errors")
	c.must("backup", "restore", "db", "-as", "old", "-yes")
	c.wantDiary("old/data/1", "one")
}

func TestBackupOutlivesLeaderNodeAndSite(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m := newMoving(t)
	repository, password := resticPlace(t)
	at := func(i int, args ...string) string {
		t.Helper()
		out, err := m.Nodes[i].CLI(m.ctx, args...)
		if err != nil {
			t.Fatalf("instar %v: %v\n%s", args, err, out)
		}
		return out
	}
	if m.home() != 2 {
		at(0, "volume", "move", "db", "-to", "n3", "-yes")
	}
	_, end := m.write(0)
	end()
	rows := m.lines()
	hasRows := func(i int) bool {
		files, _ := filepath.Glob(filepath.Join(m.Nodes[i].DataDir(), "volumes/db/data/[0-9]*/ledger"))
		return len(files) == 1 && scriptIn(t, "/", "cat "+files[0]) == rows
	}
	at(1, "backup", "init", repository, "-password-file", password)

	leader, err := m.Leader(m.ctx)
	failOn(t, err)
	job, err := m.Nodes[leader].API.CreateBackup(m.ctx, client.Write{})
	failOn(t, err)
	failOn(t, m.Nodes[leader].Kill())
	failOn(t, m.Nodes[leader].StartAgain(m.ctx))
	m.await(t, "the end of the backup", func() bool {
		now, err := m.Nodes[0].API.BackupJob(m.ctx, job.Name)
		return err == nil && !now.IsRunning()
	})
	if out := at(0, "backup", "show"); strings.Contains(out, "lacks") || !strings.Contains(out, "configuration of n3") {
		t.Fatal(out)
	}

	failOn(t, m.Nodes[2].Teardown(m.ctx))
	m.refuses("volume db/data: node n3", "backup", "create")
	m.refuses("instar cluster remove n3", "backup", "restore", "db", "-yes")
	at(0, "cluster", "remove", "n3", "-wait", "-yes")
	m.await(t, "the advice", func() bool {
		status, _ := m.Nodes[0].CLI(m.ctx, "status")
		return strings.Contains(status, "instar backup restore db")
	})
	at(0, "backup", "restore", "db", "-yes")
	if !hasRows(m.home()) {
		t.Fatal("the rows are not back on another node")
	}

	for _, n := range m.Nodes[:2] {
		failOn(t, n.Teardown(m.ctx))
	}
	failOn(t, os.RemoveAll(m.Nodes[0].DataDir()))
	failOn(t, os.Remove(m.program))
	failOn(t, m.Nodes[0].Start(m.ctx))
	at(0, "backup", "restore", "-all", "-yes", "-repository", repository, "-password-file", password)
	at(0, "service", "scale", "db", "1", "-wait", "-timeout", "2m")
	if !hasRows(0) || m.lines() != rows {
		t.Error("the rows are not back on an empty machine")
	}
}
