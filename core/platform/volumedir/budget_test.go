package volumedir_test

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// btrfs reports the same free space until it writes its cache, which can be long after the disk is full.
func TestI17BudgetLeavesANeighbourItsRoomOnBtrfs(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	need.Program(t, "mkfs.btrfs")
	dir := volumedirtest.MountNew(t, "mkfs.btrfs", "rw")
	create := func(name string) *os.File {
		file, err := os.Create(filepath.Join(dir, name))
		volumedirtest.Must(t, err)
		t.Cleanup(func() { _ = file.Close() })
		return file
	}
	free, _ := volumedirtest.Free(t, dir)
	filler := create("filler")
	volumedirtest.Must(t, errors.Join(unix.Fallocate(int(filler.Fd()), 0, 0, free-150<<20), filler.Sync()))

	piece := make([]byte, 1<<20)
	rand.Read(piece)
	budget := volumedir.NewBudget(dir)
	copied := create("copy")
	written := 0
	for ; budget.Take(1<<20) == nil; written++ {
		_, err := copied.Write(piece)
		volumedirtest.Must(t, err)
	}
	if written < 50 {
		t.Errorf("the copy got only %d MiB", written)
	}

	neighbour := create("neighbour")
	for range 40 {
		_, err := neighbour.Write(piece)
		volumedirtest.Must(t, err)
	}
	volumedirtest.Must(t, neighbour.Sync())
}
