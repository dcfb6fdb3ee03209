package backups

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

func TestBackupOfOneNode(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	eachStore(t, func(b *harness.BackedUp) {
		saved, running := tree(b), b.Running("db")
		b.FailsSaying([]string{"backup", "create"}, "instar backup init")
		initBackups(b)
		b.Must("backup", "create")
		b.Unchanged("db", running)
		b.Await("the snapshot of the backup to be removed", func() bool { return len(b.SnapshotsOf("db")) == 0 })
		b.MustContain(restic(b, "dump --tag service=db latest /data/log"), "hidden")
		b.Must("backup", "files", "nodes/first/instard.hcl", "-to", filepath.Join(b.Dir, "fetched"))
		b.MustContain(harness.ScriptIn(b.T, b.Dir, "cat fetched"), `cluster = "shop"`)

		b.InVolume("rm -r t; echo later >>log")
		b.MustContain(b.Must("backup", "restore", "db", "-yes"), "to undo that: instar volume restore db")
		wantTree(b, saved)
		b.FailsSaying(restoreAll(b), "not empty")

		all := loseSite(b)
		b.MustContain(b.MustFail(append(restoreAll(b)[:len(all)-1], wrongPassword(b.T))...), "wrong password")
		nowhere := restoreAll(b)
		nowhere[slices.Index(nowhere, b.Repository)] += "-typo"
		b.FailsSaying(nowhere, "cannot open a repository")
		b.Log(b.Must(all...))
		b.Await("a start with data and secret", func() bool { return b.InVolume("cat log") == "hidden\nhidden\n" })
		wantTree(b, saved)
		b.InVolume("echo new >>log")
		b.Restart()
		b.MustContain(b.Must(all...), "is restored already")
		b.FailsSaying([]string{"backup", "create"}, "instar backup resume")
		b.Must("backup", "resume")
		b.Must("backup", "create")
		b.Must("audit", "verify")

		for pack := range strings.FieldsSeq(restic(b, "list packs")) {
			harness.FailOn(b.T, b.Change(filepath.Join("data", pack[:2], pack), func(data []byte) {
				if len(data) > 500_000 {
					data[len(data)/2] ^= 1
				}
			}))
		}
		b.InVolume("echo newest >>log")
		b.FailsSaying([]string{"backup", "restore", "db", "-yes"}, "restic")
		b.MustContain(b.InVolume("cat log"), "newest")
		wantTree(b, saved)
		b.MustContain(b.MustFail("backup", "check"), "restic check", "move each damaged pack")
		_, status := b.Instar("status")
		b.MustContain(status, "the check of the backups fails")
	})
}

func wrongPassword(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "wrong")
	harness.FailOn(t, os.WriteFile(file, []byte("open barley\n"), 0o600))
	return file
}

func TestBackupSurvivesKills(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	eachStore(t, func(b *harness.BackedUp) {
		saved := tree(b)
		killAt := func(what string, at func(core.Event) bool, args ...string) string {
			b.Helper()
			b.Crash(what, at, args...)
			job := lastJob(b)
			if job.Failure != "" {
				b.Fatalf("after a kill at %s: %s", what, job.Failure)
			}
			return job.Name
		}
		initBackups(b, "-upload-limit", "5") // the upload would take ten minutes
		first := killAt("the middle of an upload", func(e core.Event) bool {
			var status core.BackupStatus
			isMiddle := e.Kind == core.KindBackupStatus && json.Unmarshal(e.Object, &status) == nil && status.Total > 1<<20
			if isMiddle {
				initBackups(b, "-upload-limit", "0") // for the attempt after the kill
			}
			return isMiddle
		}, "backup", "create")
		for _, state := range []core.TransferState{core.TransferWaiting, core.TransferSaving, core.TransferDone} {
			killAt(string(state), transferIs(state), "backup", "create")
		}
		isJob := func(e core.Event) bool { return e.Kind == core.KindBackupJob }
		killAt("a deletion", isJob, "backup", "remove", first, "-yes")
		killAt("a check", isJob, "backup", "check")
		if list := b.Must("backup", "list"); strings.Contains(list, first) {
			b.Errorf("%s is still there:\n%s", first, list)
		}
		for _, state := range []core.TransferState{core.TransferFetching, core.TransferFetched, core.TransferRestoring} {
			b.Must("service", "scale", "db", "1", "-wait")
			b.InVolume("rm -r t")
			killAt(string(state), transferIs(state), "backup", "restore", "db", "-yes")
			wantTree(b, saved)
		}

		all := loseSite(b)
		for _, line := range []string{"restoring the state", "secrets", "volume db/data: "} {
			killBothAt(b, line, all)
		}
		b.Must(all...)
		b.Await("a start with data and secret", func() bool { return b.InVolume("cat log") == "hidden\nhidden\n" })
		wantTree(b, saved)
	})
}

// killBothAt kills a command and the daemon when the command prints a text.
func killBothAt(b *harness.BackedUp, text string, args []string) {
	b.Helper()
	command := exec.CommandContext(b.Context(), b.Node.Binary("instar"), args...)
	command.Env, command.Stderr = b.Node.Environment(), b.Output()
	out, err := command.StdoutPipe()
	harness.FailOn(b.T, err)
	harness.FailOn(b.T, command.Start())
	defer func() { _ = command.Wait() }() // the error is the signal
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if strings.Contains(lines.Text(), text) {
			harness.FailOn(b.T, command.Process.Kill())
			b.Restart()
			return
		}
	}
	b.Fatalf("instar %v has not printed %q", args, text)
}
