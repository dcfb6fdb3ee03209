package backups

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

func TestBackupOfLongPathsAndOnAFullDisk(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	t.Parallel()
	b := &harness.BackedUp{Path: os.Getenv("PATH"), Credentials: os.DevNull}
	b.Repository, b.Password = harness.ResticPlace(t)
	b.StartMachine(t, "shop", "first")

	disk := filepath.Join(b.Node.DataDir(), "volumes")
	harness.FailOn(t, os.MkdirAll(disk, 0o711))
	harness.FailOn(t, unix.Mount("volumes", disk, "tmpfs", 0, "size=200m,nr_inodes=2000,mode=711"))
	t.Cleanup(func() { _ = unix.Unmount(disk, unix.MNT_DETACH) })
	b.ApplyDiary(harness.Diary{Name: "db", Volume: "data", Word: "one"})
	inVolume := func(script string) { volumedirtest.Shell(t, b.Volume(), "f="+volumedirtest.LongPath+";"+script) }
	inVolume("mkdir -p ${f%/*}; seq 9 > $f; touch {1..400}")
	initBackups(b)
	b.Must("backup", "create")

	// I17: the fetched files would take the last inodes.
	inVolume("rm -r dd*; touch more{1..1200}")
	b.FailsSaying([]string{"backup", "restore", "db", "-yes"}, "inodes")

	inVolume("rm more*")
	b.Must("backup", "restore", "db", "-yes")
	inVolume("seq 9 | cmp - $f")

	inVolume("mv $f $f.1234567890")
	b.MustContain(b.Must("backup", "create"), "restic cannot restore")
}

// I17: the temporary files of a snapshot and of a restore leave the reserve of their disk alone.
func TestSnapshotThatDoesNotFitIsRefused(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	t.Parallel()
	c := harness.NewCluster(t)
	c.ApplyDiary(harness.Diary{Name: "db", Volume: "data", Word: "one"})
	harness.ScriptIn(t, c.Node.DataDir(), "head -c 30M /dev/urandom >volumes/db/data/1/large")
	c.Must("volume", "snapshot", "db")
	large := filepath.Join(c.Dir, "large.instar")
	c.Must("snapshot", "save", "-volumes", large)

	disk := filepath.Join(c.Node.DataDir(), "tmp")
	harness.FailOn(t, os.MkdirAll(disk, 0o700))
	harness.FailOn(t, unix.Mount("tmp", disk, "tmpfs", 0, "size=80m,mode=700"))
	t.Cleanup(func() { _ = unix.Unmount(disk, unix.MNT_DETACH) })
	c.FailsSaying([]string{"snapshot", "save", "-volumes", filepath.Join(c.Dir, "all.instar")}, "it needs 94 MiB", disk)
	c.Must("snapshot", "save", filepath.Join(c.Dir, "state.instar"))
	c.FailsSaying([]string{"snapshot", "restore", "-yes", large}, "it needs 94 MiB", disk)

	// On a new machine, the file fits, but not beside its content.
	small := t.TempDir()
	harness.FailOn(t, unix.Mount("small", small, "tmpfs", 0, "size=110m,mode=700"))
	t.Cleanup(func() { _ = unix.Unmount(small, unix.MNT_DETACH) })
	restore := exec.CommandContext(t.Context(), harness.Built.Bin+"/instard", "restore", "-data-dir", small, large)
	out, err := restore.CombinedOutput()
	if err == nil || harness.Exists(filepath.Join(small, "restore")) {
		t.Errorf("the restore has staged the file: %v", err)
	}
	c.MustContain(string(out), "the unpacked snapshot", small)
}
