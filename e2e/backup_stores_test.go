package e2e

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
	"github.com/instarhq/instar/e2e/soak"
)

func TestBackupOfOneNode(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	eachStore(t, func(b *backedUp) {
		saved, running := b.tree(), b.running("db")
		b.failsSaying([]string{"backup", "create"}, "instar backup init")
		b.initBackups()
		b.must("backup", "create")
		b.unchanged("db", running)
		b.await("the snapshot of the backup to be removed", func() bool { return len(b.snapshotsOf("db")) == 0 })
		b.mustContain(b.restic("dump --tag service=db latest /data/log"), "hidden")
		b.must("backup", "files", "nodes/first/instard.hcl", "-to", filepath.Join(b.dir, "fetched"))
		b.mustContain(scriptIn(b.T, b.dir, "cat fetched"), `cluster = "shop"`)

		b.inVolume("rm -r t; echo later >>log")
		b.mustContain(b.must("backup", "restore", "db", "-yes"), "to undo that: instar volume restore db")
		b.wantTree(saved)
		b.failsSaying(b.restoreAll(), "not empty")

		all := b.loseSite()
		b.mustContain(b.mustFail(append(b.restoreAll()[:len(all)-1], wrongPassword(b.T))...), "wrong password")
		nowhere := b.restoreAll()
		nowhere[slices.Index(nowhere, b.repository)] += "-typo"
		b.failsSaying(nowhere, "cannot open a repository")
		b.Log(b.must(all...))
		b.await("a start with data and secret", func() bool { return b.inVolume("cat log") == "hidden\nhidden\n" })
		b.wantTree(saved)
		b.inVolume("echo new >>log")
		b.restart()
		b.mustContain(b.must(all...), "no volume to restore")
		b.failsSaying([]string{"backup", "create"}, "instar backup resume")
		b.must("backup", "resume")
		b.must("backup", "create")
		b.must("audit", "verify")

		for pack := range strings.FieldsSeq(b.restic("list packs")) {
			failOn(b.T, b.change(filepath.Join("data", pack[:2], pack), func(data []byte) {
				if len(data) > 500_000 {
					data[len(data)/2] ^= 1
				}
			}))
		}
		b.inVolume("echo newest >>log")
		b.failsSaying([]string{"backup", "restore", "db", "-yes"}, "restic")
		b.mustContain(b.inVolume("cat log"), "newest")
		b.wantTree(saved)
		b.failsSaying([]string{"backup", "check"}, "restic check")
		_, status := b.instar("status")
		b.mustContain(status, "the check of the backups fails")
	})
}

func wrongPassword(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "wrong")
	failOn(t, os.WriteFile(file, []byte("open barley\n"), 0o600))
	return file
}

func TestBackupSurvivesKills(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	eachStore(t, func(b *backedUp) {
		saved := b.tree()
		killAt := func(what string, at func(core.Event) bool, args ...string) string {
			b.Helper()
			b.crash(what, at, args...)
			job := b.lastJob()
			if job.Failure != "" {
				b.Fatalf("after a kill at %s: %s", what, job.Failure)
			}
			return job.Name
		}
		b.initBackups("-upload-limit", "5") // the upload would take ten minutes
		first := killAt("the middle of an upload", func(e core.Event) bool {
			var status core.BackupStatus
			isMiddle := e.Kind == core.KindBackupStatus && json.Unmarshal(e.Object, &status) == nil && status.Total > 1<<20
			if isMiddle {
				b.initBackups("-upload-limit", "0") // for the attempt after the kill
			}
			return isMiddle
		}, "backup", "create")
		for _, state := range []core.TransferState{core.TransferWaiting, core.TransferSaving, core.TransferDone} {
			killAt(string(state), transferIs(state), "backup", "create")
		}
		isJob := func(e core.Event) bool { return e.Kind == core.KindBackupJob }
		killAt("a deletion", isJob, "backup", "remove", first, "-yes")
		killAt("a check", isJob, "backup", "check")
		if list := b.must("backup", "list"); strings.Contains(list, first) {
			b.Errorf("%s is still there:\n%s", first, list)
		}
		for _, state := range []core.TransferState{core.TransferFetching, core.TransferFetched, core.TransferRestoring} {
			b.must("service", "scale", "db", "1", "-wait")
			b.inVolume("rm -r t")
			killAt(string(state), transferIs(state), "backup", "restore", "db", "-yes")
			b.wantTree(saved)
		}

		all := b.loseSite()
		for _, line := range []string{"restoring the state", "secrets", "volume db/data: "} {
			b.killBothAt(line, all)
		}
		b.must(all...)
		b.await("a start with data and secret", func() bool { return b.inVolume("cat log") == "hidden\nhidden\n" })
		b.wantTree(saved)
	})
}

// killBothAt kills a command and the daemon when the command prints a text.
func (b *backedUp) killBothAt(text string, args []string) {
	b.Helper()
	command := exec.CommandContext(b.Context(), b.node.Binary("instar"), args...)
	command.Env, command.Stderr = b.node.Environment(), b.Output()
	out, err := command.StdoutPipe()
	failOn(b.T, err)
	failOn(b.T, command.Start())
	defer func() { _ = command.Wait() }() // the error is the signal
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if strings.Contains(lines.Text(), text) {
			failOn(b.T, command.Process.Kill())
			b.restart()
			return
		}
	}
	b.Fatalf("instar %v has not printed %q", args, text)
}
