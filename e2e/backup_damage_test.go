package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/lab"
	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/e2e/soak"
)

// snapshotFile returns the file in the repository of the part of a backup with a tag.
func (b *backedUp) snapshotFile(backup, tag string) string {
	b.Helper()
	var found []struct{ ID string }
	failOn(b.T, json.Unmarshal([]byte(b.restic("snapshots --json --tag backup="+backup+","+tag)), &found))
	return filepath.Join(b.repository, "snapshots", found[0].ID)
}

func TestI16BackupThatCannotBeReadIsNotDeleted(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := newBackedUp(t, os.Getenv("PATH"))
	b.initBackups()
	create := func(word string) string {
		b.inVolume("echo " + word + " >word")
		b.must("backup", "create")
		return b.lastJob().Name
	}
	first, second := create("first"), create("second")

	// While an index is cut, nothing is deleted or chosen. Backups and restores by name go on.
	index := b.snapshotFile(first, "index")
	whole, err := os.ReadFile(index)
	failOn(t, err)
	failOn(t, os.Truncate(index, 100))
	scriptIn(t, b.node.DataDir(), "find . -name "+filepath.Base(index)+" -delete") // from restic's cache
	third := create("third")
	b.failsSaying([]string{"backup", "remove", second, "-yes"}, "cannot read snapshots/"+filepath.Base(index))
	b.failsSaying([]string{"backup", "restore", "db", "-yes"}, "-from")
	b.must("backup", "restore", "db", "-from", second, "-yes")
	b.mustContain(b.inVolume("cat word"), "second")

	failOn(t, os.WriteFile(index, whole, 0o600))
	b.must("backup", "remove", second, "-yes")

	// A backup that has lost a part does not replace an older one.
	failOn(t, os.Remove(b.snapshotFile(third, "service=db")))
	b.mustContain(b.must("backup", "list"), "lacks volume db/data")
	b.failsSaying([]string{"backup", "remove", first, "-yes"}, "the newest complete backup")
	b.must("backup", "restore", "db", "-yes")
	b.mustContain(b.inVolume("cat word"), "first")

	failOn(t, os.Truncate(b.snapshotFile(third, "index"), 100))
	all := b.loseSite()
	b.failsSaying(all, first)
	b.must(append(all, "-from", first)...)
	b.mustContain(b.inVolume("cat word"), "first")
}

// restic 0.14 fills holes, and changes some links.
func TestBackupIsRestoredExactlyOrWarns(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	t.Parallel()
	b := &backedUp{path: os.Getenv("PATH"), credentials: os.DevNull}
	b.repository, b.password = resticPlace(t)
	b.startMachine(t, "shop", "first")

	disk := filepath.Join(b.node.DataDir(), "volumes")
	failOn(t, os.MkdirAll(disk, 0o711))
	failOn(t, unix.Mount("volumes", disk, "tmpfs", 0, "size=200m,mode=711"))
	t.Cleanup(func() { _ = unix.Unmount(disk, unix.MNT_DETACH) })
	b.applyDiary(diary{name: "db", volume: "data", word: "one"})
	b.inVolume("truncate -s 300M sparse; ln -s caf\xe9 link")

	b.initBackups()
	said := b.must("backup", "create")
	if strings.HasPrefix(b.restic("version"), "restic 0.14") {
		for _, out := range []string{said, b.must("backup", "show")} {
			b.mustContain(out, "needs 300 MiB")
			b.mustContain(out, `not UTF-8: "data/link"`)
		}
		b.failsSaying([]string{"backup", "restore", "db", "-yes"}, "restic 0.15 or newer")
		return
	}

	b.inVolume("rm sparse link")
	b.must("backup", "restore", "db", "-yes")
	b.mustContain(b.inVolume("stat -c %s sparse; readlink link"), "314572800\ncaf\xe9\n")
}

func TestBackupInitNamesEachNodeWithAnUnfitRestic(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	old := t.TempDir()
	failOn(t, os.WriteFile(filepath.Join(old, "restic"), []byte("#!/bin/sh\necho restic 0.12.1\n"), 0o700))
	enter := func(hosts *lab.Lab, host int, command []string) []string {
		if host > 1 {
			command = append([]string{"env", "PATH=" + old + ":" + os.Getenv("PATH")}, command...)
		}
		return hosts.Enter(host, command)
	}
	m, ctx := newMembersBy(t, built.bin, enter)

	repository, password := resticPlace(t)
	for _, name := range m.Names[1:] {
		(&replicated{members: m, t: t, ctx: ctx}).says("node "+name+" cannot make backups: restic 0.12.1 is too old",
			"backup", "init", repository, "-password-file", password)
	}
}
