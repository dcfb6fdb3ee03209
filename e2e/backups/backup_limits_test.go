package backups

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

func TestBackupToAnAppendOnlyServer(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := newBackedUp(t, os.Getenv("PATH"))
	address, err := node.FreeAddress()
	harness.FailOn(t, err)
	server := exec.CommandContext(t.Context(), need.Program(t, "rclone"), "serve", "restic", "--append-only",
		"--addr", address, t.TempDir())
	harness.FailOn(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // the error is the signal
	b.Await("the server", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	saved := tree(b)
	b.Repository = "rest:http://" + address + "/"
	initBackups(b, "-append-only")
	b.Must("backup", "create")
	first := lastJob(b).Name
	b.InVolume("rm -r t")
	b.Must("backup", "create")
	b.FailsSaying([]string{"backup", "remove", first, "-yes"}, "append-only")
	b.Must("backup", "check")
	b.Must(append(loseSite(b), "-from", first)...)
	wantTree(b, saved)
}

func TestFullStoreCostsOneBackup(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := newBackedUp(t, os.Getenv("PATH"))
	harness.FailOn(t, os.Mkdir(b.Repository, 0o700))
	harness.FailOn(t, unix.Mount("store", b.Repository, "tmpfs", 0, "size=1m"))
	t.Cleanup(func() { harness.FailOn(t, unix.Unmount(b.Repository, unix.MNT_DETACH)) })
	initBackups(b)
	b.FailsSaying([]string{"backup", "create"}, "no space left")
	_, status := b.Instar("status")
	b.MustContain(status, "no space left")
	b.Await("the snapshot of the backup to be removed", func() bool { return len(b.SnapshotsOf("db")) == 0 })

	harness.FailOn(t, unix.Mount("store", b.Repository, "tmpfs", unix.MS_REMOUNT, "size=100m"))
	b.Must("backup", "create")
	b.Must("backup", "check")
	if status := b.Must("status"); strings.Contains(status, "no space left") {
		t.Error(status)
	}
}

func TestBackupTogetherWithTheRest(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := newBackedUp(t, os.Getenv("PATH"))
	saved := tree(b)
	b.ApplyDiary(harness.Diary{Name: "cache", Volume: "data", Word: "cached"})
	initBackups(b, "-exclude", "cache/*", "-upload-limit", "10")

	after, ended := b.Seq(), b.Start("backup", "create")
	b.Event(after, "the upload", func(e core.Event) bool {
		if !transferIs(core.TransferSending)(e) {
			return false
		}
		b.ApplyDiary(harness.Diary{Name: "db", Volume: "data", Word: "two"}) // an upload holds no rollout back
		b.Must("backup", "cancel", filepath.Base(e.ID[:strings.LastIndex(e.ID, "-")]))
		return true
	})
	<-ended
	initBackups(b, "-exclude", "cache/*", "-upload-limit", "0")
	b.Must("apply", "-yes", "-detach", harness.Diary{Name: "db", Volume: "data", Word: "three"}.Write(t, b.Dir))
	b.Must("backup", "create")
	b.MustContain(b.Must("backup", "show"), "volume db/data", "cache/data")
	b.FailsSaying([]string{"backup", "restore", "cache", "-yes"}, "no backup")

	team := b.LimitedClient("team", "cache")
	for _, args := range []string{
		"create", "list", "show", "files volumes/db/data", "restore db -yes", "restore db -as cache -yes",
	} {
		if out, err := team(strings.Fields("backup " + args)...); err == nil || !strings.Contains(out, "team") {
			t.Errorf("backup %s with the token of another team: %v\n%s", args, err, out)
		}
	}

	all := loseSite(b)
	b.FailsSaying(all, "volume cache/data was excluded", "service cache does not serve")
	wantTree(b, saved)
	b.Must("service", "scale", "db", "1", "-wait", "-timeout", "2m")
}
