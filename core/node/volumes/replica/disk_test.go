package replica

import (
	"bytes"
	"context"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// marked is in one block of the table, far from its first one.
const marked = "the row that the disk damages"

// disks is a pair whose nodes have file systems of their own, and a large file named "table".
type disks struct {
	*pair
	images []string // of the source, and of the holder
}

func newDisks(t *testing.T, fileSystem string) *disks {
	need.Root(t)
	need.Program(t, "mkfs."+fileSystem)
	d := &disks{}
	d.pair = newPair(t, func() string {
		at, image := t.TempDir(), filepath.Join(t.TempDir(), "image")
		must(t, exec.Command("sh", "-c", `truncate -s 256M "$1" && mkfs.$3 -q "$1" && mount -o loop "$1" "$2"`,
			"-", image, at, fileSystem).Run())
		t.Cleanup(func() { _ = unix.Unmount(at, unix.MNT_DETACH) })
		d.images = append(d.images, image)
		return filepath.Join(at, "volumes")
	})
	d.holders["db"] = d.holder

	table := make([]byte, 2<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(table) // it never fails
	copy(table[1<<20:], marked)
	d.tree(0).Write("table", string(table))

	volumedirtest.Age(t)
	d.catchUp()
	volumedirtest.Age(t)
	must(t, d.updateSlots(t.Context()))
	return d
}

// damage changes the marked block below the file system, so the page cache keeps the right one.
func (d *disks) damage(image, mounted string) {
	must(d.t, exec.Command("sync", "-f", mounted).Run())
	file, err := os.OpenFile(image, os.O_RDWR, 0)
	must(d.t, err)
	defer func() { must(d.t, file.Close()) }()

	count, part := 0, make([]byte, 1<<20)
	for at := int64(0); at < 256<<20; at += int64(len(part)) {
		_, err := file.ReadAt(part, at)
		must(d.t, err)
		if i := bytes.Index(part, []byte(marked)); i >= 0 {
			_, err := file.WriteAt([]byte("T"), at+int64(i))
			must(d.t, err)
			count++
		}
	}
	if count == 0 {
		d.t.Fatal("the disk does not have the marked block")
	}
}

// keepWriting changes the table before each request to the source.
func (d *disks) keepWriting(write func(table *os.File, count int) error) {
	table, err := os.OpenFile(d.tree(0).Path("table"), os.O_WRONLY, 0)
	must(d.t, err)
	d.t.Cleanup(func() { must(d.t, table.Close()) })

	dial, count := d.cfg.Dial, 0
	d.cfg.Dial = func(ctx context.Context, node string) (net.Conn, error) {
		count++
		if err := write(table, count); err != nil {
			return nil, err
		}
		return dial(ctx, node)
	}
}

func writeCounter(table *os.File, count int) error {
	_, err := table.WriteAt([]byte(strconv.Itoa(count)), 0)
	return err
}

func (d *disks) wantDamage(result *core.VolumeComparison, how string) {
	d.t.Helper()
	if result.Differences != 1 || !strings.HasPrefix(result.Examples[0], `"db/data/table" `+how) {
		d.t.Fatalf("got %+v, want that the table %s", result, how)
	}
}

func TestAComparisonReadsTheDiskOfTheCopy(t *testing.T) {
	soak.Only(t)
	for name, test := range map[string]struct {
		fileSystem string
		isBusy     bool
		how        string
	}{
		"a cached file":           {"ext4", false, "has other content"},
		"a busy file":             {"ext4", true, "has other content"},
		"an unreadable busy file": {"btrfs", true, "cannot be read"},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisks(t, test.fileSystem)
			d.damage(d.images[1], d.copied(0))
			if test.isBusy {
				d.keepWriting(writeCounter)
			}

			d.wantDamage(new(d.compare()), test.how)
			if again := d.compare(); again.Differences > 0 {
				t.Errorf("after the repair: %+v", again)
			}
		})
	}
}

func TestAComparisonReadsTheDiskOfTheVolume(t *testing.T) {
	soak.Only(t)
	d := newDisks(t, "ext4")
	d.damage(d.images[0], d.tree(0).Dir)

	// The repair copies what the cache has, so it may fail.
	result, _ := d.verify(t.Context(), reading{}, laterAttempts)
	d.found.moveTo(&result)
	d.wantDamage(&result, "has other content")
	if aside, _ := os.ReadFile(filepath.Join(result.SetAside, "db/data/table")); !bytes.Contains(aside, []byte(marked)) {
		t.Error("the right version of the table is not set aside")
	}
}

func TestChangingChunksAreNoDamage(t *testing.T) {
	soak.Only(t)
	d := newDisks(t, "ext4")
	random := rand.New(rand.NewPCG(1, 2))
	d.keepWriting(func(table *os.File, count int) error {
		// One chunk switches between two contents, others change now and then, and the file grows.
		for at, text := range map[int64]int{0: random.IntN(2), random.Int64N(2 << 20): count, int64(2<<20 + count<<12): 1} {
			if _, err := table.WriteAt([]byte(strconv.Itoa(text)), at); err != nil {
				return err
			}
		}
		return nil
	})

	for range 3 {
		if got := d.compare(); got.Differences > 0 || got.Changing != 1 {
			t.Fatalf("got %+v", got)
		}
	}
}
