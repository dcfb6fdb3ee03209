package volumes

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

var shell = volumedirtest.Shell

// volumeDir returns the current directory of db's volume.
func volumeDir(r *harness.Replicated) string {
	v := r.AwaitVolume("the volume exists", func(*core.VolumeView) bool { return true }).Volume
	return r.Volumes(slices.Index(r.Names, v.Node), fmt.Sprint("db/data/", v.Number))
}

// moveExactly moves db, and lets sha256sum judge the result.
func moveExactly(r *harness.Replicated, to int) {
	r.T.Helper()
	want := volumedirtest.Sums(r.T, volumeDir(r))
	r.Must("volume", "move", "db", "-to", r.Names[to], "-yes")
	requireVolume(r, to, want)
}

func requireVolume(r *harness.Replicated, node int, want string) {
	r.T.Helper()
	dir := volumeDir(r)
	if got := volumedirtest.Sums(r.T, dir); got != want || !strings.HasPrefix(dir, r.Volumes(node, "")) {
		r.T.Fatalf("%s should have\n%s\nand %s has\n%s", r.Names[node], want, dir, got)
	}
}

// fillDisk leaves 8 MiB free for the volumes of a node.
func fillDisk(r *harness.Replicated, node int) (empty func()) {
	dir := r.Volumes(node, "")
	shell(r.T, dir, "sync -f .")
	free, _ := volumedirtest.Free(r.T, dir)
	shell(r.T, dir, fmt.Sprint("fallocate ballast -l ", free-8<<20))
	return func() { shell(r.T, dir, "rm ballast; sync -f .") }
}

// badDay is one move of the property.
type badDay struct {
	*harness.Replicated
	random           *rand.Rand
	home, holder, to int
}

func (d *badDay) change() {
	dir := volumeDir(d.Replicated)
	volumedirtest.ChangeAtRandom(dir+"/tree", d.random, 40)
	shell(d.T, dir, fmt.Sprintf("echo %d | dd of=table bs=1 seek=%d conv=notrunc; touch -d 2020-01-01 table",
		d.random.Int(), d.random.IntN(3<<20)))
}

func (d *badDay) moveOnSlowDisks() {
	if volumedirtest.CanWriteLate() {
		finish := volumedirtest.LateWrite(d.T, volumeDir(d.Replicated)+"/table", byte(d.random.Int()), 10*time.Second)
		d.AwaitCopies()
		d.AwaitCopies()
		finish()
	}

	defer volumedirtest.Throttle(d.T, os.Getpid(), d.Volumes(d.home, ""), 2<<20)()
	defer volumedirtest.Throttle(d.T, os.Getpid(), d.Volumes(d.to, ""), 2<<20)()
	moveExactly(d.Replicated, d.to)
}

func (d *badDay) moveFromFullDisk() {
	defer fillDisk(d.Replicated, d.home)()
	moveExactly(d.Replicated, d.to)
}

func (d *badDay) moveToFullDisk() {
	want, empty := volumedirtest.Sums(d.T, volumeDir(d.Replicated)), fillDisk(d.Replicated, d.to)
	out, err := d.Nodes[d.At].CLI(d.Ctx, "volume", "move", "db", "-to", d.Names[d.to], "-yes")
	if err == nil || !strings.Contains(out, "no room") {
		d.T.Fatalf("a move to a full disk says %v\n%s", err, out)
	}
	requireVolume(d.Replicated, d.home, want)

	empty()
	moveExactly(d.Replicated, d.to)
}

// moveToDamagedCopy changes a byte on the holder's device, where no time of a file shows it.
func (d *badDay) moveToDamagedCopy() {
	row := fmt.Sprint("row-", d.random.Uint64())
	shell(d.T, volumeDir(d.Replicated), fmt.Sprintf("{ echo %s; seq 9000; } > rows", row))
	for range 4 { // until both slots have it, and no round reads it any more
		d.AwaitCopies()
	}

	damageBlocks(d.T, filepath.Join(d.Dir, d.Names[d.holder]+".img"), row)
	shell(d.T, d.Volumes(d.holder, "db/data/.replica"),
		"for f in */rows; do dd if=$f iflag=nocache count=0 || test ! -e $f; done; ! grep -qs "+row+" */rows")
	moveExactly(d.Replicated, d.holder)
}

// damageBlocks changes each block of a disk's image that begins with a text.
func damageBlocks(t *testing.T, image, text string) {
	f, err := os.OpenFile(image, os.O_RDWR, 0)
	harness.FailOn(t, err)
	defer func() { harness.FailOn(t, f.Close()) }()

	start := make([]byte, len(text))
	for at := int64(0); at < math.MaxInt64; at = volumedir.NextData(f, at+1024) {
		_, err := f.ReadAt(start, at)
		if string(start) == text {
			_, err = f.WriteAt([]byte("X"), at)
		}
		harness.FailOn(t, err)
	}
}

// After each move, the tree is what it was, whatever is wrong with the disks. RAPID_SEED=0 draws new cases.
func TestMovesOnBadDisks(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("RAPID_SEED"), "1"), 10, 64)
	harness.FailOn(t, err)
	seed = cmp.Or(seed, rand.Uint64())
	t.Logf("RAPID_SEED=%d", seed)

	tests := map[string]func(*harness.Replicated){}
	for i, system := range []string{"ext4", "xfs", "btrfs"} {
		tests[system] = func(r *harness.Replicated) {
			mountEverywhere(r, system)
			movesOnBadDisks(&badDay{Replicated: r, random: rand.New(rand.NewPCG(seed, uint64(i)))})
		}
	}
	harness.SideBySide(t, tests)
}

func movesOnBadDisks(d *badDay) {
	d.Deploy(frequent)
	shell(d.T, volumeDir(d.Replicated), "seq 500000 > table")

	moves := []struct {
		name     string
		isToCopy bool
		run      func()
	}{
		{"slow", true, d.moveOnSlowDisks},
		{"slow", false, d.moveOnSlowDisks},
		{"full source", true, d.moveFromFullDisk},
		{"full source", false, d.moveFromFullDisk},
		{"full target", true, d.moveToFullDisk},
		{"full target", false, d.moveToFullDisk},
		{"damaged", true, d.moveToDamagedCopy},
	}
	for _, i := range d.random.Perm(len(moves)) {
		d.change()
		d.home, d.holder = d.AwaitCopies()
		d.change()

		d.to = d.holder
		if !moves[i].isToCopy {
			d.to = 3 - d.home - d.holder
		}
		d.T.Logf("%s: from %s to %s, the copy is on %s", moves[i].name, d.Names[d.home], d.Names[d.to], d.Names[d.holder])
		moves[i].run()
	}
}

// What a snapshot of btrfs lacks, or its stream, arrives in another way.
func TestMovesKeepOddTrees(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	harness.SideBySide(t, map[string]func(*harness.Replicated){"btrfs": func(r *harness.Replicated) {
		mountEverywhere(r, "btrfs")
		r.Deploy(frequent)
		moveAfter := func(change string) {
			_, holder := r.AwaitCopies()
			shell(r.T, volumeDir(r), change)
			moveExactly(r, holder)
		}

		moveAfter("btrfs subvolume create videos; seq 9 > videos/film; btrfs subvolume snapshot -r videos old")
		r.Says("by btrfs", "status")
		moveAfter("touch table; chattr +C table; seq 500000 > table")
		shell(r.T, volumeDir(r), "lsattr table | grep C; rm table")

		shell(r.T, volumeDir(r), "mkdir nas; mount -t tmpfs none nas; seq 9 > nas/foreign")
		home, holder := r.AwaitCopies()
		shell(r.T, r.Volumes(holder, "db/data/.replica"), "ls */nas/foreign")
		for _, to := range []int{holder, 3 - home - holder} {
			out, err := r.Nodes[r.At].CLI(r.Ctx, "volume", "move", "db", "-to", r.Names[to], "-yes")
			if err == nil || !strings.Contains(out, "/nas: unmount it") {
				r.T.Fatalf("the move of a volume with a mount says %v\n%s", err, out)
			}
		}
		moveAfter("ls nas/foreign; umount nas")
		moveAfter("f=" + volumedirtest.LongPath + "; mkdir -p ${f%/*}; seq 9 > $f")
	}})
}
