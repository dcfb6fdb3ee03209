package volumedir_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// XFS shares blocks only with itself. So the snapshot of a volume on another disk needs all its space.
func TestSnapshotNeverFillsTheDiskOfTheStore(t *testing.T) {
	soak.Slow(t)
	need.Root(t)
	need.Program(t, "mkfs.xfs")
	store, image, disk := t.TempDir(), filepath.Join(t.TempDir(), "image"), t.TempDir()
	volumedirtest.Must(t, exec.Command("sh", "-ec", `truncate -s 300M "$1"; mkfs.xfs -q "$1"; mount -o loop "$1" "$2"
		mkdir -p "$2/volumes/db/data" "$2/volumes/db/near/1"; fallocate -l 100M "$2/volumes/db/near/1/table"
		head -c 150M /dev/zero > "$3/table"`, "-", image, store, disk).Run())
	t.Cleanup(func() { _ = unix.Unmount(store, unix.MNT_DETACH) })
	dir := volumedir.Dir(filepath.Join(store, "volumes"))
	volumedirtest.Must(t, os.Symlink(disk, dir.Volume("db", "data", 1)))

	volumedirtest.Must(t, dir.CheckSpace(dir.Volume("db", "near", 1)))
	if err := dir.CheckSpace(dir.Volume("db", "data", 1)); !errors.Is(err, volumedir.ErrNoRoom) {
		t.Errorf("the check says %v", err)
	}

	// A volume that has grown since the check gives the space back.
	s := &core.VolumeSnapshot{Service: "db", Name: "s", Volumes: []core.VolumeCopy{{Name: "data", Number: 1}}}
	if _, err := dir.Save(t.Context(), s, false); err == nil {
		t.Error("the snapshot was taken")
	}
	if left, _ := filepath.Glob(dir.InSnapshot("db", "*", "*")); len(left) > 0 {
		t.Errorf("it has left %v", left)
	}
}
