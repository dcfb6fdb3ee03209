package harness

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
)

// Disk is a file system that a test has made, and may break.
type Disk struct {
	t    *testing.T
	disk *lab.Disk
}

// dataDisks has the disks of MountDataDirs, by their directories.
var dataDisks sync.Map

// MountDisk mounts a new ext4 on a directory until the end of the test.
func MountDisk(t *testing.T, dir string) Disk {
	t.Helper()
	need.Program(t, "mkfs.ext4")
	disk, err := lab.MountDisk(t.Context(), filepath.Join(t.TempDir(), "disk.img"), dir)
	FailOn(t, err)
	t.Cleanup(func() { _ = disk.Unmount() })
	return Disk{t, disk}
}

// MountDataDirs puts the data directory of each voter on a disk of its own. Call it before the cluster starts.
func MountDataDirs(t *testing.T, o *node.ClusterOptions) {
	t.Helper()
	root, err := node.TempDir()
	FailOn(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(root) }) // only empty directories are left

	for _, name := range []string{"n1", "n2", "n3"} {
		dir := filepath.Join(root, name)
		dataDisks.Store(dir, MountDisk(t, dir).disk)
		FailOn(t, os.Symlink(dir, filepath.Join(o.Dir, name)))
	}
}

// DataDisk returns the disk that MountDataDirs has given a node. The test fails if the node has none.
func DataDisk(t *testing.T, n *node.Node) Disk {
	t.Helper()
	dir, err := os.Readlink(n.DataDir())
	FailOn(t, err)
	stored, _ := dataDisks.Load(dir)
	disk, isMounted := stored.(*lab.Disk)
	if !isMounted {
		t.Fatalf("%s is no disk of MountDataDirs", dir)
	}
	return Disk{t, disk}
}

// Freeze makes every write hang in the kernel, until Thaw or the end of the test.
func (d Disk) Freeze() {
	d.t.Helper()
	d.t.Cleanup(d.Thaw)
	FailOn(d.t, d.disk.Freeze(d.t.Context()))
}

// Thaw lets the writes go on. It does nothing if the disk is not frozen.
func (d Disk) Thaw() { d.disk.Thaw() }

// Abort makes the file system read-only, as ext4 does after an error of its device.
func (d Disk) Abort() {
	d.t.Helper()
	FailOn(d.t, d.disk.Abort(d.t.Context()))
}

// Repair mounts the disk again, as a restart of its machine would.
func (d Disk) Repair() {
	d.t.Helper()
	FailOn(d.t, d.disk.Repair(d.t.Context()))
}
