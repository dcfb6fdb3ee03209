package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// smallDisk is a file system of its own for a data directory.
type smallDisk string

// protect makes the disk read-only. Files that are open stay writable.
func (d smallDisk) protect(t *testing.T) (repair func()) {
	t.Helper()
	harness.FailOn(t, syscall.Mount(string(d), string(d), "", syscall.MS_BIND, ""))
	repair = sync.OnceFunc(func() { harness.FailOn(t, syscall.Unmount(string(d), syscall.MNT_DETACH)) })
	t.Cleanup(repair)
	harness.FailOn(t, syscall.Mount("", string(d), "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	return repair
}

// fill leaves no block and no inode free.
func (d smallDisk) fill(t *testing.T) (repair func()) {
	t.Helper()
	dir := filepath.Join(string(d), "ballast")
	harness.FailOn(t, os.Mkdir(dir, 0o700))
	for n := 0; ; n++ {
		file, err := os.Create(filepath.Join(dir, strconv.Itoa(n)))
		if errors.Is(err, syscall.ENOSPC) {
			return func() { harness.FailOn(t, os.RemoveAll(dir)) }
		}
		harness.FailOn(t, err)
		for block := make([]byte, 1<<20); err == nil; {
			_, err = file.Write(block)
		}
		harness.FailOn(t, file.Close())
	}
}

// The disk of the data directory is full or read-only. The instances still get their stop signals in order, the
// listeners close, and the node returns when the disk works again.
func TestShutdownWithoutAWrite(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	t.Parallel() // mostly waits
	for name, test := range map[string]struct {
		damage    func(smallDisk, *testing.T) func()
		hasDaemon bool
	}{
		"full": {smallDisk.fill, true}, "full, no daemon": {smallDisk.fill, false},
		"read-only": {smallDisk.protect, true}, "read-only, no daemon": {smallDisk.protect, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var disk smallDisk
			c := harness.StartCluster(t, node.Options{}, func(dataDir string) {
				disk = smallDisk(dataDir)
				harness.FailOn(t, os.Mkdir(dataDir, 0o700))
				harness.FailOn(t, syscall.Mount("instar-test", dataDir, "tmpfs", 0, "size=400m,nr_inodes=2000,mode=0700"))
				t.Cleanup(func() { harness.FailOn(t, syscall.Unmount(dataDir, syscall.MNT_DETACH)) })
			})
			s := deployTiers(t, c.Node, c.Dir, "0s")
			if !test.hasDaemon {
				harness.FailOn(t, c.Node.Stop(t.Context()))
			}
			repair := test.damage(disk, t)
			out := harness.ShutDown(t, c.Node)
			if strings.Contains(out, "does not respond") || strings.Contains(out, "requests of this node may fail") ||
				strings.Contains(out, "stopped 0 instances") {
				t.Error("the shutdown was not orderly")
			}
			s.want(t, "front stops", "db stops")
			if c.Node.Running() {
				harness.FailOn(t, c.Node.Kill())
			}
			repair()
			harness.FailOn(t, c.Node.Start(t.Context()))
			awaitTiers(t, c.Node)
			s.want(t, "db has its data", "db starts", "front starts")
			wantNoFailure(t, c.Node)
		})
	}
}
