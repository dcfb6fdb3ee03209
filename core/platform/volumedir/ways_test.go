package volumedir_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/transfer"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

var shell = volumedirtest.Shell

// way begins to copy a volume. Each call of pass updates the copy, and returns its directory.
type way func(t *testing.T, p passes) (pass func() string)

// ways has each way in which data is copied, except for `btrfs send` and restic.
var ways = map[string]way{
	"mirror":         byMirror(0),
	"watched mirror": byMirror(1),
	"frozen snapshot": func(t *testing.T, p passes) func() string {
		var since volumedir.Mark
		return func() string {
			next := p.mark(t)
			p.refresh(t, since)
			since = next
			return p.partial
		}
	},
	"snapshot": func(t *testing.T, p passes) func() string {
		return func() string {
			must(t, errors.Join(p.dir.Remove("db", "r1"), p.dir.CheckSpace(p.data)))
			for range 2 { // the second one measures it
				_, err := p.dir.Save(t.Context(), snapshot(), false)
				must(t, err)
			}
			return p.whole
		}
	},
	"move": func(t *testing.T, p passes) func() string {
		var since volumedir.Mark
		return func() string {
			next, err := transfer.Pull(t.Context(), serve(p.data, volumedir.Journal{}), p.data+"-moved", since, nil)
			must(t, err)
			since = next
			return p.data + "-moved"
		}
	},
}

func byMirror(watchFrom int64) way {
	return func(t *testing.T, p passes) func() string {
		var since volumedir.Mark
		m, to := &volumedir.Mirror{From: p.data, To: p.data + "-mirror", WatchFrom: watchFrom}, p.data+"-copy"
		t.Cleanup(m.Close)

		return func() string {
			must(t, m.CopyAhead(t.Context()))
			must(t, m.CopyRest(t.Context()))

			next, err := transfer.PullJournal(t.Context(), serve(m.To, m.Journal), to, since)
			if errors.Is(err, volumedir.ErrUnknownState) {
				next, err = transfer.PullBlocks(t.Context(), serve(m.To, m.Journal), to, since)
			}
			must(t, err)
			since = next
			return to
		}
	}
}

func serve(dir string, journal volumedir.Journal) func(context.Context) (net.Conn, error) {
	return func(ctx context.Context) (net.Conn, error) {
		near, far := net.Pipe()
		go func() { _ = transfer.ServeMirror(ctx, far, dir, journal) }()
		return near, nil
	}
}

// forEachWay runs a test with a new volume on a file system.
func forEachWay(t *testing.T, system string, test func(t *testing.T, volume string, pass func() string)) {
	need.Program(t, "rsync")
	disk := mountNew(t, system)
	for name, begin := range ways {
		t.Run(system+"/"+name, func(t *testing.T) {
			p := newPasses(t, filepath.Join(disk, name))
			test(t, p.data, begin(t, p))
		})
	}
}

func requireSameSums(t *testing.T, volume, copied string) {
	t.Helper()
	if want, got := volumedirtest.Sums(t, volume), volumedirtest.Sums(t, copied); got != want {
		t.Fatalf("the volume has\n%.1000s\nand the copy\n%.1000s", want, got)
	}
}

func TestCopiesGetALateWrite(t *testing.T) {
	soak.Only(t)
	if !volumedirtest.CanWriteLate() {
		t.Skip("only cgroup v1 can delay the writes of one thread")
	}

	for _, system := range []string{"ext4", "xfs", "btrfs"} {
		forEachWay(t, system, func(t *testing.T, volume string, pass func() string) {
			shell(t, volume, "head -c 2M /dev/urandom | tee closed > open")
			f, err := os.OpenFile(volume+"/open", os.O_RDWR, 0)
			must(t, err)
			defer func() { must(t, f.Close()) }()
			pass()

			first := volumedirtest.LateWrite(t, volume+"/open", 'x', 4*time.Second)
			second := volumedirtest.LateWrite(t, volume+"/closed", 'x', 4*time.Second)
			volumedirtest.Age(t)
			pass()
			pass()
			first()
			second()

			copied := pass()
			requireSameSums(t, volume, copied)
			if got := shell(t, copied, "head -qc 3 open closed"); got != "xxxxxx" {
				t.Errorf("the files begin with %q", got)
			}
		})
	}
}

// I14: a file that is only open is compared, and not written.
func TestMirrorLeavesTheCopyOfAnIdleFile(t *testing.T) {
	soak.Slow(t)
	p := newPasses(t, mountNew(t, "ext4"))
	volumedirtest.NewTree(t, p.data)
	volumedirtest.Age(t)

	m, changed := &volumedir.Mirror{From: p.data, To: p.data + "-mirror"}, map[string]bool{}
	for range 3 {
		must(t, m.CopyAhead(t.Context()))
		must(t, m.CopyRest(t.Context()))
		changed[shell(t, m.To, "stat -c %z mapped")] = true
	}
	if len(changed) != 1 {
		t.Errorf("the copy was written at %v", changed)
	}
}

func TestCopiesHaveLongPaths(t *testing.T) {
	soak.Only(t)
	forEachWay(t, "ext4", func(t *testing.T, volume string, pass func() string) {
		for _, change := range []string{
			`mkdir -p ${f%/*}; echo small > $f; head -c 2M /dev/urandom > $f.large; ln -s nowhere $f.link`,
			`echo more | tee -a $f >> $f.large; echo data > $f.holes; truncate -s 500K $f.holes; rm $f.link`,
			`mv $f.large $f.new; ln $f $f.hard; ln $f z; truncate -s 2 $f.holes; truncate -s 500K $f.holes`,
			`rm -r d*`,
		} {
			shell(t, volume, "f="+volumedirtest.LongPath+";"+change)
			requireSameSums(t, volume, pass())
		}
	})
}

func TestCopiesKeepNoCOW(t *testing.T) {
	soak.Only(t)
	forEachWay(t, "btrfs", func(t *testing.T, volume string, pass func() string) {
		for _, change := range []string{
			`mkdir db; echo 1 | tee plain > db/older; chattr +C db; echo 1 > db/small; head -c 2M /dev/urandom > db/large`,
			`touch new; chattr +C new; head -c 2M /dev/urandom > new; echo 2 >> db/large; mkdir db/sub`,
			`mv new plain; ln db/small link`,
		} {
			shell(t, volume, change)
			copied := pass()
			requireSameSums(t, volume, copied)

			const list = "find . | sort | xargs lsattr -d"
			if want, got := shell(t, volume, list), shell(t, copied, list); got != want {
				t.Fatalf("after %s, the volume has\n%s\nand the copy\n%s", change, want, got)
			}
		}
	})
}

func TestCopiesSkipHoles(t *testing.T) {
	soak.Only(t)
	forEachWay(t, "ext4", func(t *testing.T, volume string, pass func() string) {
		read := func() (n int) { // with the children that have ended
			counters, err := os.ReadFile("/proc/self/io")
			must(t, err)
			n, err = strconv.Atoi(strings.Fields(string(counters))[1])
			must(t, err)
			return n
		}

		before := read()
		for _, change := range []string{
			"truncate -s 1G image; put 0; put 100000", "put 50001", "fallocate -p -o 0 -l 4096 image",
		} {
			shell(t, volume, "put() { dd if=/dev/urandom of=image bs=4K count=1 conv=notrunc seek=$1; };"+change)
			pass()
		}
		if n := read() - before; n > 32<<20 {
			t.Errorf("%d MiB were read for three blocks", n>>20)
		}
		shell(t, pass(), fmt.Sprintf("cmp image '%s/image'; test $(du -k image | cut -f1) -lt 100", volume))
	})
}

func TestHardLinksCountOnce(t *testing.T) {
	dir := t.TempDir()
	shell(t, dir, "head -c 1M /dev/urandom > file; for i in {1..9}; do ln file $i; done; sync file")

	size, err := volumedir.Size(dir)
	must(t, err)
	extent, err := volumedir.Measure(t.Context(), dir)
	must(t, err)
	_, used, err := volumedir.Survey(t.Context(), dir)
	must(t, err)
	if size>>20 != 1 || extent.Bytes != size || used != (volumedir.Usage{Bytes: size, Inodes: 2}) {
		t.Errorf("1 MiB counts as %d, %d and %+v", size, extent.Bytes, used)
	}
}

func TestMountsInAVolumeAreNeverDeleted(t *testing.T) {
	soak.Only(t)
	p, outside := newPasses(t, mountNew(t, "btrfs")), t.TempDir()
	shell(t, p.data, `btrfs subvolume create videos; touch videos/film; btrfs subvolume snapshot -r videos frozen`)
	if p.dir.MakeSubvolume(t.Context(), p.data) == nil {
		t.Error("subvolumes were turned into directories")
	}

	shell(t, p.data, `mkdir -p "a/my nas"; mount --bind `+outside+` "a/my nas"; touch a/own "a/my nas/foreign"`)
	_, err := p.dir.Save(t.Context(), snapshot(), false)
	must(t, err)
	requireSameSums(t, p.data, p.whole)

	restore := &core.VolumeRestore{Service: "db", Snapshot: "r1", Volumes: []string{"data"}}
	deletePartial := func() error { return p.dir.DeletePartial(func(_, _ string) bool { return false }) }
	for i, err := range []error{
		p.dir.CheckRestore(restore, map[string]int{"data": 2}), p.dir.MakeSubvolume(t.Context(), p.data),
		p.dir.DeleteVolume(core.VolumeName{Service: "db", Name: "data", Number: 2}), deletePartial(),
	} {
		if err == nil || !strings.Contains(err.Error(), "a/my nas: unmount it") {
			t.Errorf("step %d says %v", i, err)
		}
	}

	parent := filepath.Dir(p.data)
	if left := shell(t, parent, `find . -type f -printf %f; umount .restore-*/a/my*`); left != "foreign" {
		t.Errorf("the files %q are left", left)
	}
	must(t, deletePartial())
	must(t, os.Remove(parent))
}
