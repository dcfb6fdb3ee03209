package transfer_test

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/transfer"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

func newPairFromBtrfs(t *testing.T, options string) *pair {
	need.Root(t)
	p := newPair(t)
	p.from = volumedirtest.MountNew(t, need.Program(t, "mkfs.btrfs"), options)
	return p
}

func (p *pair) pullAhead(t *testing.T, since volumedir.Mark, progress func(int64)) volumedir.Mark {
	t.Helper()
	next, err := transfer.PullAhead(t.Context(), p.dial, p.to, since, progress)
	must(t, err)
	return next
}

func writeAt(t *testing.T, path, text string, at int64) {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	_, err = f.WriteAt([]byte(text), at)
	must(t, errors.Join(err, f.Close()))
}

// reflink does what `cp --reflink` does, so that old extents can return to a file.
func reflink(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	target, err := os.Create(to)
	if err != nil {
		return errors.Join(err, source.Close())
	}
	return errors.Join(unix.IoctlFileClone(int(target.Fd()), int(source.Fd())), source.Close(), target.Close())
}

func TestPullFromBtrfsReadsOnlyChanges(t *testing.T) {
	soak.Only(t)
	p, content := newPairFromBtrfs(t, "defaults"), noise(40<<20+17)
	source := volumedirtest.Tree{T: t, Dir: p.from}
	source.Write("base/table", content)
	mark := p.pullAhead(t, volumedir.Mark{}, nil)
	volumedirtest.RequireEqual(t, p.from, p.to)

	writeAt(t, filepath.Join(p.to, "base/table"), "unread", 0) // a comparison would repair it
	writeAt(t, source.Path("base/table"), "changed", 35<<20)
	must(t, os.Rename(source.Path("base/table"), source.Path("renamed")))
	p.pull(t, mark)

	got, err := os.ReadFile(filepath.Join(p.to, "renamed"))
	must(t, err)
	if string(got) != "unread"+content[6:35<<20]+"changed"+content[35<<20+7:] {
		t.Errorf("the copy has %q and %q", got[:6], got[35<<20:][:7])
	}
}

func TestPullFromBtrfsAfterAWriteThatIsUndone(t *testing.T) {
	soak.Only(t)
	p := newPairFromBtrfs(t, "defaults")
	source := volumedirtest.Tree{T: t, Dir: p.from}
	source.Write("table", noise(8<<20))
	must(t, reflink(source.Path("table"), source.Path("table.saved")))

	var once sync.Once
	mark := p.pullAhead(t, volumedir.Mark{}, func(received int64) {
		if received > 1<<20 {
			once.Do(func() { writeAt(t, source.Path("table"), "undone", 7<<20) })
		}
	})

	must(t, reflink(source.Path("table.saved"), source.Path("table")))
	p.pullExactly(t, mark)
}

func TestPullFromBtrfsAfterRandomChanges(t *testing.T) {
	soak.Only(t)
	for seed, options := range []string{"defaults", "compress-force=zstd", "nodatacow", "nodatasum"} {
		t.Run(options, func(t *testing.T) {
			p, mark := newPairFromBtrfs(t, options), volumedir.Mark{}
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			change := func() { changeLargeFile(p.from, random) }

			for range 25 {
				for range 1 + random.IntN(3) {
					mark = p.pullAheadDuring(t, mark, change)
				}
				for range 6 {
					change()
				}
				mark = p.pullExactly(t, mark)
			}
		})
	}
}

// pullAheadDuring makes changes before and during a pass, and during one before it that is interrupted.
func (p *pair) pullAheadDuring(t *testing.T, since volumedir.Mark, change func()) volumedir.Mark {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for range 8 {
		change()
	}
	_, _ = transfer.PullAhead(ctx, p.dial, p.to, since, func(received int64) {
		if received > 2<<20 {
			cancel()
		}
	})

	at, left := time.Now(), 6
	return volumedirtest.WithoutMargin(p.pullAhead(t, since, func(int64) {
		if left--; left >= 0 {
			change()
		}
	}), at)
}

// changeLargeFile makes one change. Some fail, such as the clone of a missing file.
func changeLargeFile(dir string, random *rand.Rand) {
	pick := func() string { return filepath.Join(dir, string(rune('a'+random.IntN(4)))) }
	f, err := os.OpenFile(pick(), os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return
	}
	defer func() { _ = f.Close() }()

	fd, at := int(f.Fd()), random.Int64N(3<<20)
	data := make([]byte, 1+random.IntN(1<<random.IntN(20)))
	for i := range data {
		data[i] = byte(random.IntN(4)) // so that btrfs can compress it
	}

	switch random.IntN(16) {
	case 0:
		_ = f.Truncate(at)
	case 1:
		_ = unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, int64(len(data)))
	case 2:
		_ = unix.Fallocate(fd, 0, 0, at+1)
	case 3:
		_ = reflink(pick(), f.Name())
	case 4:
		_ = os.Rename(f.Name(), pick())
	case 5:
		_ = os.Link(f.Name(), pick())
	case 6:
		_ = unix.IoctlFileCloneRange(fd, &unix.FileCloneRange{
			Src_fd: int64(fd), Src_offset: uint64(at &^ 4095), Src_length: 8192, Dest_offset: uint64(at&^4095) + 8192,
		})
	case 7, 8:
		size, _ := f.Seek(0, io.SeekEnd)
		if mapped, err := unix.Mmap(fd, 0, int(size), unix.PROT_WRITE, unix.MAP_SHARED); err == nil {
			copy(mapped[at%size:], data)
			_ = unix.Munmap(mapped)
		}
	default:
		_, _ = f.WriteAt(data, at)
	}
}
