package backups

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// snapshotFile returns the file in the repository of the part of a backup with a tag.
func snapshotFile(b *harness.BackedUp, backup, tag string) string {
	b.Helper()
	var found []struct{ ID string }
	harness.FailOn(b.T, json.Unmarshal([]byte(restic(b, "snapshots --json --tag backup="+backup+","+tag)), &found))
	return filepath.Join(b.Repository, "snapshots", found[0].ID)
}

func TestI16BackupThatCannotBeReadIsNotDeleted(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := newBackedUp(t, os.Getenv("PATH"))
	initBackups(b)
	create := func(word string) string {
		b.InVolume("echo " + word + " >word")
		b.Must("backup", "create")
		return lastJob(b).Name
	}
	first, second := create("first"), create("second")

	// While an index is cut, nothing is deleted or chosen. Backups and restores by name go on.
	index := snapshotFile(b, first, "index")
	whole, err := os.ReadFile(index)
	harness.FailOn(t, err)
	harness.FailOn(t, os.Truncate(index, 100))
	harness.ScriptIn(t, b.Node.DataDir(), "find . -name "+filepath.Base(index)+" -delete") // from restic's cache
	third := create("third")
	b.FailsSaying([]string{"backup", "remove", second, "-yes"}, "cannot read snapshots/"+filepath.Base(index))
	b.FailsSaying([]string{"backup", "restore", "db", "-yes"}, "-from")
	b.Must("backup", "restore", "db", "-from", second, "-yes")
	b.MustContain(b.InVolume("cat word"), "second")

	harness.FailOn(t, os.WriteFile(index, whole, 0o600))
	b.Must("backup", "remove", second, "-yes")

	// A backup that has lost a part does not replace an older one.
	harness.FailOn(t, os.Remove(snapshotFile(b, third, "service=db")))
	b.MustContain(b.Must("backup", "list"), "lacks volume db/data")
	b.FailsSaying([]string{"backup", "remove", first, "-yes"}, "the newest complete backup")
	b.Must("backup", "restore", "db", "-yes")
	b.MustContain(b.InVolume("cat word"), "first")

	harness.FailOn(t, os.Truncate(snapshotFile(b, third, "index"), 100))
	all := loseSite(b)
	b.FailsSaying(all, first)
	b.Must(append(all, "-from", first)...)
	b.MustContain(b.InVolume("cat word"), "first")
}

// restic 0.14 fills holes, and changes some links.
func TestBackupIsRestoredExactlyOrWarns(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	t.Parallel()
	b := &harness.BackedUp{Path: os.Getenv("PATH"), Credentials: os.DevNull}
	b.Repository, b.Password = harness.ResticPlace(t)
	b.StartMachine(t, "shop", "first")

	disk := filepath.Join(b.Node.DataDir(), "volumes")
	harness.FailOn(t, os.MkdirAll(disk, 0o711))
	harness.FailOn(t, unix.Mount("volumes", disk, "tmpfs", 0, "size=200m,mode=711"))
	t.Cleanup(func() { _ = unix.Unmount(disk, unix.MNT_DETACH) })
	b.ApplyDiary(harness.Diary{Name: "db", Volume: "data", Word: "one"})
	b.InVolume("truncate -s 300M sparse; ln -s caf\xe9 link")

	initBackups(b)
	said := b.Must("backup", "create")
	if strings.HasPrefix(restic(b, "version"), "restic 0.14") {
		for _, out := range []string{said, b.Must("backup", "show")} {
			b.MustContain(out, "needs 300 MiB")
			b.MustContain(out, `not UTF-8: "data/link"`)
		}
		b.FailsSaying([]string{"backup", "restore", "db", "-yes"}, "restic 0.15 or newer")
		return
	}

	b.InVolume("rm sparse link")
	b.Must("backup", "restore", "db", "-yes")
	b.MustContain(b.InVolume("stat -c %s sparse; readlink link"), "314572800\ncaf\xe9\n")
}

func TestBackupInitNamesEachNodeWithAnUnfitRestic(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	old := t.TempDir()
	harness.FailOn(t, os.WriteFile(filepath.Join(old, "restic"), []byte("#!/bin/sh\necho restic 0.12.1\n"), 0o700))
	enter := func(hosts *lab.Lab, host int, command []string) []string {
		if host > 1 {
			command = append([]string{"env", "PATH=" + old + ":" + os.Getenv("PATH")}, command...)
		}
		return hosts.Enter(host, command)
	}
	m, ctx := harness.NewMembersBy(t, harness.Built.Bin, enter)

	repository, password := harness.ResticPlace(t)
	for _, name := range m.Names[1:] {
		(&harness.Replicated{Members: m, T: t, Ctx: ctx}).Says("node "+name+" cannot make backups: restic 0.12.1 is too old",
			"backup", "init", repository, "-password-file", password)
	}
}

// After the loss of a site, the newest backup of a volume is damaged. The restore and the status name the one before.
func TestHintForADamagedBackupNamesTheEarlierOne(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := newBackedUp(t, os.Getenv("PATH"))
	initBackups(b)
	b.InVolume("echo first >word")
	b.Must("backup", "create")
	command := "instar backup restore db -from " + lastJob(b).Name

	// Random data stays as it is in its pack, which is the only large new one.
	b.InVolume("echo second >word; head -c 3M /dev/urandom >new")
	b.Must("backup", "create")
	find := "find data -type f -size +3000k -newer " + b.Volume() + "/word"
	pack := strings.TrimSpace(harness.ScriptIn(t, b.Repository, find))
	harness.FailOn(t, b.Change(pack, func(data []byte) { clear(data[len(data)/3 : len(data)/2]) }))

	b.FailsSaying(loseSite(b), "the backup is damaged", command)
	b.AwaitOutput(command, "status")
	b.Must(append(strings.Fields(command)[1:], "-yes")...)
	b.MustContain(b.InVolume("cat word"), "first")
}
