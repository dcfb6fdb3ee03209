package volumes

import (
	"fmt"
	"testing"

	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// I17: an application gets the room that mirrors and spare copies have, on both nodes.
func TestCopiesGiveWay(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	harness.SideBySide(t, map[string]func(*harness.Replicated){
		"ext4":  func(r *harness.Replicated) { givesUpBytes(r, "ext4"); givesUpInodes(r) },
		"xfs":   func(r *harness.Replicated) { givesUpBytes(r, "xfs") },
		"btrfs": func(r *harness.Replicated) { givesUpBytes(r, "btrfs") },
	})
}

// awaitWrite waits until an application can write 40 MiB on the disk of a node.
func awaitWrite(r *harness.Replicated, node int) {
	r.T.Helper()
	waittest.Until(r.T, r.Names[node]+" has room again", func() bool {
		free, _ := volumedirtest.Free(r.T, r.Volumes(node, ""))
		return free > 42<<20
	})
	shell(r.T, r.Volumes(node, ""), "dd if=/dev/zero of=other bs=1M count=40 conv=fsync; rm other")
}

func givesUpBytes(r *harness.Replicated, system string) {
	mountEverywhere(r, system)
	r.Deploy(frequent)
	home, holder := r.AwaitCopies()
	defer fillDisk(r, 3-home-holder)() // no node can take the copy over
	dir := volumeDir(r)

	// The application deletes a file on a full disk, and a mirror or a snapshot has its blocks.
	shell(r.T, dir, "seq 9 > kept; head -c 44M /dev/urandom > old")
	r.AwaitCopies()
	empty := fillDisk(r, home)
	r.Says("no room for a copy", "volume", "show", "db/data")
	shell(r.T, dir, "rm old; sync -f .")
	awaitWrite(r, home)

	// After the next round, only the holder's previous version has that file. No further round replaces it.
	empty()
	shell(r.T, dir, "head -c 44M /dev/urandom > old")
	r.AwaitCopies()
	r.Deploy("copies = 2\ncopy_every = \"20s\"\n")
	r.AwaitCopies()
	shell(r.T, dir, "rm old")
	r.AwaitCopies()
	empty = fillDisk(r, holder)
	awaitWrite(r, holder)
	shell(r.T, r.Volumes(holder, "db/data/.replica"), "seq 9 | cmp - */kept") // I15

	empty()
	r.Deploy(frequent)
	r.AwaitCopies()
}

func givesUpInodes(r *harness.Replicated) {
	home, holder := r.AwaitCopies()
	dir := volumeDir(r)
	create := func(dir string, count int64) {
		shell(r.T, dir, fmt.Sprintf("cd $(mktemp -d -p .); seq %d | xargs -n 50 touch", count))
	}

	// Of 10,000 inodes, the volume takes 30 %, then 60 %, and then nearly all.
	_, free := volumedirtest.Free(r.T, dir)
	create(r.Volumes(home, ""), free-10_000)
	create(dir, 3000)
	r.AwaitCopies()
	create(dir, 3000)
	r.Says("inodes", "volume", "show", "db/data")
	r.Says("inodes", "volume", "snapshot", "db")
	create(dir, 3900)

	moveExactly(r, holder)
}
