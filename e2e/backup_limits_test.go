package e2e

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
)

func TestBackupToAnAppendOnlyServer(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := newBackedUp(t, os.Getenv("PATH"))
	address, err := node.FreeAddress()
	failOn(t, err)
	server := exec.CommandContext(t.Context(), need.Program(t, "rclone"), "serve", "restic", "--append-only",
		"--addr", address, t.TempDir())
	failOn(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // the error is the signal
	b.await("the server", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	saved := b.tree()
	b.repository = "rest:http://" + address + "/"
	b.initBackups("-append-only")
	b.must("backup", "create")
	first := b.lastJob().Name
	b.inVolume("rm -r t")
	b.must("backup", "create")
	b.failsSaying([]string{"backup", "remove", first, "-yes"}, "append-only")
	b.must("backup", "check")
	b.must(append(b.loseSite(), "-from", first)...)
	b.wantTree(saved)
}

func TestFullStoreCostsOneBackup(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := newBackedUp(t, os.Getenv("PATH"))
	failOn(t, os.Mkdir(b.repository, 0o700))
	failOn(t, unix.Mount("store", b.repository, "tmpfs", 0, "size=1m"))
	t.Cleanup(func() { failOn(t, unix.Unmount(b.repository, unix.MNT_DETACH)) })
	b.initBackups()
	b.failsSaying([]string{"backup", "create"}, "no space left")
	_, status := b.instar("status")
	b.mustContain(status, "no space left")
	b.await("the snapshot of the backup to be removed", func() bool { return len(b.snapshotsOf("db")) == 0 })

	failOn(t, unix.Mount("store", b.repository, "tmpfs", unix.MS_REMOUNT, "size=100m"))
	b.must("backup", "create")
	b.must("backup", "check")
	if status := b.must("status"); strings.Contains(status, "no space left") {
		t.Error(status)
	}
}

func TestBackupTogetherWithTheRest(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := newBackedUp(t, os.Getenv("PATH"))
	saved := b.tree()
	b.applyDiary(diary{name: "cache", volume: "data", word: "cached"})
	b.initBackups("-exclude", "cache/*", "-upload-limit", "10")

	after, ended := b.seq(), b.start("backup", "create")
	b.event(after, "the upload", func(e core.Event) bool {
		if !transferIs(core.TransferSending)(e) {
			return false
		}
		b.applyDiary(diary{name: "db", volume: "data", word: "two"}) // an upload holds no rollout back
		b.must("backup", "cancel", filepath.Base(e.ID[:strings.LastIndex(e.ID, "-")]))
		return true
	})
	<-ended
	b.initBackups("-exclude", "cache/*", "-upload-limit", "0")
	b.must("apply", "-yes", "-detach", diary{name: "db", volume: "data", word: "three"}.write(t, b.dir))
	b.must("backup", "create")
	b.mustContain(b.must("backup", "show"), "volume db/data", "cache/data")
	b.failsSaying([]string{"backup", "restore", "cache", "-yes"}, "no backup")

	team := b.limitedClient("team", "cache")
	for _, args := range []string{
		"create", "list", "show", "files volumes/db/data", "restore db -yes", "restore db -as cache -yes",
	} {
		if out, err := team(strings.Fields("backup " + args)...); err == nil || !strings.Contains(out, "team") {
			t.Errorf("backup %s with the token of another team: %v\n%s", args, err, out)
		}
	}

	all := b.loseSite()
	b.mustContain(b.must(all...), "volume cache/data was excluded")
	b.wantTree(saved)
	b.must("service", "scale", "db", "1", "-wait", "-timeout", "2m")
}
