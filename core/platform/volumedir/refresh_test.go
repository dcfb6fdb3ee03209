package volumedir_test

import (
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// passes is a volume and its snapshot r1.
type passes struct {
	dir                  volumedir.Dir
	data, partial, whole string
}

func newPasses(t volumedirtest.T, root string) passes {
	dir := volumedir.Dir(root)
	p := passes{
		dir: dir, data: dir.Volume("db", "data", 2),
		partial: filepath.Join(root, ".snapshots/db/.r1/data"), whole: filepath.Join(root, ".snapshots/db/r1/data"),
	}
	volumedirtest.Must(t, os.MkdirAll(p.data, 0o700))
	return p
}

func (p passes) mark(t volumedirtest.T) volumedir.Mark {
	t.Helper()
	m, err := volumedir.NewMark(p.data)
	volumedirtest.Must(t, err)
	return m
}

func (p passes) refresh(t volumedirtest.T, since volumedir.Mark) []core.VolumeCopy {
	t.Helper()
	copies, err := p.dir.Refresh(context.Background(), snapshot(), since)
	volumedirtest.Must(t, err)
	return copies
}

func TestRefreshFindsEachChange(t *testing.T) { refreshCases(t, volumedirtest.TempDir(t)) }

func refreshCases(t *testing.T, root string) {
	all, trees := map[string]passes{}, map[string]*volumedirtest.Tree{}
	for name := range volumedirtest.Cases {
		all[name] = newPasses(t, filepath.Join(root, name))
		trees[name] = volumedirtest.NewTree(t, all[name].data)
	}
	volumedirtest.Age(t)
	for name, change := range volumedirtest.Cases {
		t.Run(name, func(t *testing.T) {
			p, tree := all[name], trees[name]
			tree.T = t
			mark := p.mark(t)
			p.refresh(t, volumedir.Mark{})
			volumedirtest.RequireEqual(t, p.data, p.partial)
			change(tree)
			p.refresh(t, mark)
			volumedirtest.RequireEqual(t, p.data, p.partial)
		})
	}
}

func mountNew(t *testing.T, kind string) string {
	need.Root(t)
	return volumedirtest.MountNew(t, need.Program(t, "mkfs."+kind), "defaults")
}

func TestRefreshSharesBlocks(t *testing.T) {
	soak.Only(t)
	for _, kind := range []string{"btrfs", "xfs"} {
		t.Run(kind, func(t *testing.T) {
			root := mountNew(t, kind)
			refreshCases(t, root)
			p := newPasses(t, filepath.Join(root, "large"))
			free := func() int64 {
				p.mark(t) // syncs
				var system unix.Statfs_t
				must(t, unix.Statfs(root, &system))
				return int64(system.Bfree) * system.Bsize
			}
			for _, letter := range []string{"a", "b"} {
				must(t, os.WriteFile(filepath.Join(p.data, "table"), []byte(strings.Repeat(letter, 64<<20)), 0o600))
				before := free()
				p.refresh(t, volumedir.Mark{})
				if used := before - free(); used > 8<<20 || letter == "b" && used > -32<<20 {
					t.Errorf("the copy of %q takes %d MiB more", letter, used>>20)
				}
				volumedirtest.RequireEqual(t, p.data, p.partial)
			}
		})
	}
}

// On tmpfs, no sync makes a second write through mmap visible.
func TestRefreshComparesEverythingOnTmpfs(t *testing.T) {
	need.Root(t)
	root := t.TempDir()
	must(t, unix.Mount("tmpfs", root, "tmpfs", 0, "size=1m"))
	t.Cleanup(func() { _ = unix.Unmount(root, unix.MNT_DETACH) })
	if m := newPasses(t, root).mark(t); !m.Time.IsZero() {
		t.Errorf("the mark is %+v", m)
	}
}

func TestRefreshAfterRandomChanges(t *testing.T) {
	root := volumedirtest.TempDir(t)
	mark, err := volumedir.NewMark(root) // once, because it syncs; the changes do not use mmap
	must(t, err)
	rapid.Check(t, func(t *rapid.T) {
		dir := filepath.Join(root, "case")
		defer func() { _ = os.RemoveAll(dir) }()
		p, since := newPasses(t, dir), volumedir.Mark{}
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		for _, count := range append([]int{40}, rapid.SliceOfN(rapid.IntRange(1, 30), 1, 4).Draw(t, "changes")...) {
			volumedirtest.ChangeAtRandom(p.data, random, count)
			next := volumedirtest.WithoutMargin(mark, time.Now())
			p.refresh(t, since)
			volumedirtest.RequireEqual(t, p.data, p.partial)
			since = next
		}
	})
}

func TestRefreshWhileProgramsWrite(t *testing.T) {
	p, since := newPasses(t, volumedirtest.TempDir(t)), volumedir.Mark{}
	mark := p.mark(t)
	for seed := range uint64(20) {
		next := volumedirtest.WithoutMargin(mark, time.Now())
		func() {
			defer volumedirtest.KeepChanging(p.data, seed)()
			for range 10 {
				p.refresh(t, since)
			}
		}()
		since = next
		p.refresh(t, since)
		volumedirtest.RequireEqual(t, p.data, p.partial)
	}
}

// A pass reads an old file only if the mark is not valid. A difference that the test puts into the copy shows that.
func TestRefreshTrustsOnlyAValidMark(t *testing.T) {
	p := newPasses(t, volumedirtest.TempDir(t))
	source, copied := volumedirtest.Tree{T: t, Dir: p.data}, volumedirtest.Tree{T: t, Dir: p.partial}
	source.Write("file", "right")
	volumedirtest.Age(t)
	encoded, err := json.Marshal(p.mark(t))
	must(t, err)
	for name, change := range map[string]func(*volumedir.Mark){
		"valid":               func(*volumedir.Mark) {},
		"zero":                func(m *volumedir.Mark) { *m = volumedir.Mark{} },
		"another boot":        func(m *volumedir.Mark) { m.Boot = "another" },
		"clock set back":      func(m *volumedir.Mark) { m.Booted = m.Booted.Add(time.Second) },
		"clock set forward":   func(m *volumedir.Mark) { m.Booted = m.Booted.Add(-time.Second) },
		"another file system": func(m *volumedir.Mark) { m.Device++ },
	} {
		var mark volumedir.Mark
		must(t, json.Unmarshal(encoded, &mark))
		change(&mark)
		p.refresh(t, volumedir.Mark{})
		copied.Write("file", "wrong")
		p.refresh(t, mark)
		content, err := os.ReadFile(copied.Path("file"))
		must(t, err)
		if skipped := string(content) == "wrong"; skipped != (name == "valid" && !mark.Time.IsZero()) {
			t.Errorf("%s: the copy is %s", name, content)
		}
	}
}

func TestRefreshWritesOnlyDifferingBlocks(t *testing.T) {
	written := func() int {
		counters, err := os.ReadFile("/proc/self/io")
		must(t, err)
		n, err := strconv.Atoi(strings.Fields(string(counters))[3]) // wchar
		must(t, err)
		return n
	}
	p := newPasses(t, volumedirtest.TempDir(t))
	tree, content := volumedirtest.Tree{T: t, Dir: p.data}, []byte(strings.Repeat("row.", 1<<19+1))
	tree.Write("table", string(content))
	p.refresh(t, volumedir.Mark{})
	for _, at := range []int{0, 4096, 3 * 4096, 1<<20 - 1, 1 << 20, len(content) - 1} {
		content[at] = '!'
	}
	tree.Write("table", string(content))
	before := written()
	p.refresh(t, volumedir.Mark{})
	if n := written() - before; n > 8*4096 {
		t.Errorf("%d bytes were written for 6 blocks", n)
	}
	volumedirtest.RequireEqual(t, p.data, p.partial)
}

func TestComplete(t *testing.T) {
	p, s := newPasses(t, t.TempDir()), snapshot()
	fill(t, p.data)
	p.refresh(t, volumedir.Mark{})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := p.dir.Refresh(ctx, s, volumedir.Mark{}); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: %v", err)
	}
	if p.dir.Complete(s) == nil {
		t.Error("a snapshot is complete after a failed pass")
	}
	s.Volumes = append(s.Volumes, core.VolumeCopy{Name: "unused", Number: 1})
	for round := range 2 { // the second one finds the first, as after a crash
		copies, err := p.dir.Refresh(t.Context(), s, p.mark(t))
		must(t, err)
		if len(copies) != 2 || copies[0].Name != "data" || copies[0].Number != 2 || copies[0].Files != 7 ||
			copies[0].Bytes == 0 || copies[0].Bytes > 1<<20 || copies[1].Files != 0 {
			t.Errorf("the snapshot has %+v", copies)
		}
		if round == 0 && p.dir.CheckSnapshot("db", "r1") == nil {
			t.Error("a partial snapshot has its final name")
		}
		must(t, p.dir.Complete(s))
		volumedirtest.RequireEqual(t, p.data, p.whole)
	}
	if entries, err := os.ReadDir(filepath.Dir(p.whole)); err != nil || len(entries) != 2 {
		t.Errorf("the snapshot has %v, %v", entries, err)
	}
}
