package harness

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
)

// Disk is a loop file system that a test has made, and may break.
type Disk struct {
	t   *testing.T
	dir string // only this file sets it, so no test can freeze a file system of the machine
}

// MountDisk mounts a new ext4 on a directory until the end of the test.
func MountDisk(t *testing.T, dir string) Disk {
	t.Helper()
	need.Program(t, "mkfs.ext4")
	image := filepath.Join(t.TempDir(), "disk.img")
	FailOn(t, os.MkdirAll(dir, 0o711))
	Execute(t, "truncate", "-s", "1G", image)
	Execute(t, "mkfs.ext4", "-q", image)
	Execute(t, "mount", "-o", "loop,errors=remount-ro", image, dir)
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	FailOn(t, errors.Join(os.Remove(filepath.Join(dir, "lost+found")), os.Chmod(dir, 0o711)))
	return Disk{t, dir}
}

// MountDataDirs puts the data directory of each voter on a disk of its own. Call it before the cluster starts.
func MountDataDirs(t *testing.T, o *node.ClusterOptions) {
	t.Helper()
	root, err := node.TempDir()
	FailOn(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(root) }) // only empty directories are left

	for _, name := range []string{"n1", "n2", "n3"} {
		disk := MountDisk(t, filepath.Join(root, name))
		FailOn(t, os.Symlink(disk.dir, filepath.Join(o.Dir, name)))
	}
}

// DataDisk returns the disk that MountDataDirs has given a node. The test fails if the node has none.
func DataDisk(t *testing.T, n *node.Node) Disk {
	t.Helper()
	dir, err := os.Readlink(n.DataDir())
	FailOn(t, err)
	return Disk{t, dir}
}

// Freeze makes every write hang in the kernel, until Thaw or the end of the test.
func (d Disk) Freeze() {
	d.t.Helper()
	d.t.Cleanup(d.Thaw)
	Execute(d.t, "fsfreeze", "--freeze", d.dir)
}

// Thaw lets the writes go on. It does nothing if the disk is not frozen.
func (d Disk) Thaw() {
	_ = exec.CommandContext(context.Background(), "fsfreeze", "--unfreeze", d.dir).Run()
}

// Abort makes the file system read-only, as ext4 does after an error of its device.
func (d Disk) Abort() {
	d.t.Helper()
	Execute(d.t, "mount", "-o", "remount,abort", d.dir)
}
