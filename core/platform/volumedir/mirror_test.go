package volumedir_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/transfer"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// watched is a volume, its watched mirror, and two copies that follow in turn.
type watched struct {
	volumedir.Mirror
	t              *testing.T
	marks          [2]volumedir.Mark
	rounds, walked int // walked: by rsync
}

func newWatched(t *testing.T, disk string) *watched {
	need.Program(t, "rsync")
	dir := filepath.Join(disk, t.Name())
	w := &watched{t: t, Mirror: volumedir.Mirror{From: dir + "/volume", To: dir + "/mirror", WatchFrom: 1}}
	must(t, os.MkdirAll(w.From, 0o700))
	t.Cleanup(func() { w.Close(); must(t, os.RemoveAll(dir)) })
	return w
}

// capture runs both passes. Its marks have no margin, which would hide what a pass misses.
func (w *watched) capture(between func()) {
	at := time.Now()
	volumedirtest.WithoutMargin(volumedir.Mark{}, at)
	must(w.t, w.CopyAhead(w.t.Context()))
	w.ReplaceMarks(func(m volumedir.Mark) volumedir.Mark { return volumedirtest.WithoutMargin(m, at) })

	between()
	must(w.t, w.CopyRest(w.t.Context()))
}

func (w *watched) round(between func()) {
	w.t.Helper()
	w.capture(between)
	volumedirtest.RequireEqual(w.t, w.From, w.To)

	journal := w.Journal
	dial := func(ctx context.Context) (net.Conn, error) {
		near, far := net.Pipe()
		go func() { _ = transfer.ServeMirror(ctx, far, w.To, journal) }()
		return near, nil
	}

	w.rounds++
	slot := w.rounds % 2
	to := fmt.Sprint(w.To, slot)
	mark, err := transfer.PullJournal(w.t.Context(), dial, to, w.marks[slot])
	if errors.Is(err, volumedir.ErrUnknownState) {
		w.walked++
		mark, err = transfer.PullBlocks(w.t.Context(), dial, to, w.marks[slot])
	}
	must(w.t, err)
	w.marks[slot] = mark
	volumedirtest.RequireEqual(w.t, w.From, to)
}

func nothing() {}

// settle runs rounds until both copies follow the journal.
func (w *watched) settle() {
	w.capture(nothing)
	for range 3 {
		w.round(nothing)
	}
	if w.walked != 2 {
		w.t.Fatalf("%d of the first three transfers have walked, want one for each copy", w.walked)
	}
}

// mapFile maps the beginning of a file, or returns nil. Another process opens it too, because this one does not count.
func mapFile(t *testing.T, path string) []byte {
	f, err := os.OpenFile(path, os.O_RDWR|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil
	}
	must(t, exec.CommandContext(t.Context(), "head", "-c0", path).Run())

	page, err := unix.Mmap(int(f.Fd()), 0, 1, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, errors.Join(err, f.Close()))
	t.Cleanup(func() { _ = unix.Munmap(page) })
	return page
}

// increment writes to a mapping, unless its file was truncated.
func increment(page []byte) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() { _ = recover() }()
	page[0]++
}

func TestWatchedMirrorFindsEachChange(t *testing.T) {
	soak.Only(t)
	disk := mountNew(t, "ext4")
	for name, change := range volumedirtest.Cases {
		t.Run(name, func(t *testing.T) {
			w := newWatched(t, disk)
			tree := volumedirtest.NewTree(t, w.From)
			w.settle()

			change(tree)
			w.round(nothing)
			w.round(nothing)
		})
	}
}

func TestWatchedMirrorFindsChangesWithoutAName(t *testing.T) {
	w := newWatched(t, mountNew(t, "ext4"))
	tree := volumedirtest.Tree{T: t, Dir: w.From}
	tree.Write("far/file", "1")
	w.settle()
	link := func() { must(t, os.Link(tree.Path("far/file"), tree.Path("link"))) }
	unlink := func() { must(t, os.Remove(tree.Path("link"))) }

	link()
	tree.Write("link", "2")
	unlink()
	w.round(nothing)

	link()
	page := mapFile(t, tree.Path("link"))
	unlink()
	for range 3 {
		page[0]++
		w.round(nothing)
	}

	// A restore exchanges the directory.
	must(t, os.Rename(w.From, w.From+"-old"))
	for _, content := range []string{"restored", "RESTORED"} {
		tree.Write("far/file", content)
		w.round(nothing)
	}
}

// A file that the test deletes from the mirror shows whether a pass has walked.
func TestWatchedMirrorWalksOnlyAfterLostEvents(t *testing.T) {
	w := newWatched(t, mountNew(t, "ext4"))
	tree := volumedirtest.Tree{T: t, Dir: w.From}
	tree.Write("old", "1")
	w.settle()

	must(t, os.Remove(w.To+"/old"))
	tree.Write("journal", "1")
	w.capture(func() { must(t, os.Remove(tree.Path("journal"))); tree.Write("new", "1") })
	if _, err := os.Stat(w.To + "/old"); err == nil {
		t.Error("a pass has visited a file that nothing has touched")
	}

	w.round(w.LoseEvents)
}

func TestWatchedMirrorDoesNotWalkAtRest(t *testing.T) {
	w := newWatched(t, mountNew(t, "ext4"))
	tree := volumedirtest.Tree{T: t, Dir: w.From}
	for i, forget := range []func(){nothing, w.LoseEvents, w.Close} {
		name := fmt.Sprint("dir", i, "/mapped")
		tree.Write("old", "1")
		tree.Write(name, "1")
		page := mapFile(t, tree.Path(name))
		forget()

		w.capture(func() { must(t, os.Remove(w.To+"/old")); page[0]++ })
		if _, err := os.Stat(w.To + "/old"); err == nil {
			t.Errorf("case %d: the last pass has visited a file that nothing has touched", i)
		}
		if got, err := os.ReadFile(filepath.Join(w.To, name)); string(got) != "2" {
			t.Errorf("case %d: the mapped file has %q, %v", i, got, err)
		}
	}
}

// changeFile tries to change one of a few files in two directories, and returns a new mapping if it has made one.
func (w *watched) changeFile(random *rand.Rand) [][]byte {
	pick := func() string { return fmt.Sprintf("%s/%d/%d", w.From, random.IntN(2), random.IntN(2)) }
	path := pick()
	must(w.t, os.MkdirAll(filepath.Dir(path), 0o700))

	switch random.IntN(8) {
	case 0:
		_ = os.Link(pick(), path)
	case 1:
		_ = os.Rename(pick(), path)
	case 2:
		_ = os.Remove(path)
	case 3:
		_ = os.Truncate(path, random.Int64N(3))
	case 4:
		_ = unix.Renameat2(unix.AT_FDCWD, w.From+"/0", unix.AT_FDCWD, w.From+"/1", unix.RENAME_EXCHANGE)
	case 5:
		if page := mapFile(w.t, path); page != nil {
			return [][]byte{page}
		}
	default:
		(&volumedirtest.Tree{T: w.t}).Write(path, fmt.Sprint(random.IntN(10)))
	}
	return nil
}

// A copy equals the volume at one instant under renames, links, truncation, mmap and lost events.
func TestWatchedMirrorAfterRandomChanges(t *testing.T) {
	soak.Again(t)
	disk := mountNew(t, "ext4")
	for seed := range soak.Few(make([]int, 8), 2) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w, random := newWatched(t, disk), rand.New(rand.NewPCG(uint64(seed), 0))
			volumedirtest.ChangeAtRandom(w.From, random, 40)
			w.settle()

			var pages [][]byte
			change := func() {
				volumedirtest.ChangeAtRandom(w.From, random, random.IntN(12))
				for range random.IntN(4) {
					pages = append(pages, w.changeFile(random)...)
				}
				if i := random.IntN(6); i < len(pages) {
					increment(pages[len(pages)-1-i])
				}
				if random.IntN(30) == 0 {
					w.LoseEvents()
				}
			}

			for round := range soak.Few(make([]int, 60), 10) {
				if round%10 == 4 {
					w.Close()
				}
				if round%5 == 4 {
					stop := volumedirtest.KeepChanging(w.From, random.Uint64())
					err := w.CopyAhead(t.Context())
					stop()
					must(t, err)
				}
				change()
				w.round(change)
			}
			t.Logf("%d of %d transfers have walked", w.walked, w.rounds)
		})
	}
}
