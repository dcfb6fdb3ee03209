package transfer_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/transfer"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

var must = volumedirtest.Must

// pair is a source and a target. Their connections are not files, and have no buffer.
type pair struct {
	from, to string
	conn     net.Conn // the latest
	received int64    // by the latest Pull
}

func newPair(t *testing.T) *pair {
	need.Program(t, "rsync")
	root := volumedirtest.TempDir(t)
	p := &pair{from: filepath.Join(root, "from %HOME% "), to: filepath.Join(root, "to:here")}
	must(t, os.Mkdir(p.from, 0o750))
	return p
}

func (p *pair) dial(ctx context.Context) (net.Conn, error) {
	near, far := net.Pipe()
	go func() { _ = transfer.Serve(ctx, far, p.from) }()
	p.conn = near
	return near, nil
}

func (p *pair) pull(t *testing.T, since volumedir.Mark) volumedir.Mark {
	t.Helper()
	next, err := transfer.Pull(t.Context(), p.dial, p.to, since, func(bytes int64) { p.received = bytes })
	must(t, err)
	return next
}

func (p *pair) pullExactly(t *testing.T, since volumedir.Mark) volumedir.Mark {
	t.Helper()
	next := p.pull(t, since)
	volumedirtest.RequireEqual(t, p.from, p.to)
	return next
}

func noise(size int) string {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return string(data)
}

func TestPullFindsEachChange(t *testing.T) {
	p, trees := newPair(t), map[string]*volumedirtest.Tree{}
	for name := range volumedirtest.Cases {
		trees[name] = volumedirtest.NewTree(t, filepath.Join(p.from, name))
	}
	volumedirtest.Age(t)
	mark := p.pullExactly(t, volumedir.Mark{})
	for name, change := range volumedirtest.Cases {
		change(trees[name])
	}
	must(t, os.Chmod(p.from, 0o711))
	if os.Geteuid() == 0 {
		must(t, os.Chown(p.from, 70, 71))
	}
	p.pullExactly(t, mark)
}

func TestPullAfterRandomChanges(t *testing.T) {
	soak.Again(t)
	p, since := newPair(t), volumedir.Mark{}
	random := rand.New(rand.NewPCG(1, 0))
	for range soak.Few(make([]int, 60), 4) {
		for _, name := range strings.Split("abcdefghij", "") {
			volumedirtest.ChangeAtRandom(filepath.Join(p.from, name), random, 25)
		}
		at := time.Now()
		since = volumedirtest.WithoutMargin(p.pullExactly(t, since), at)
	}
}

func TestPullWhileProgramsWrite(t *testing.T) {
	soak.Again(t)
	p, since := newPair(t), volumedir.Mark{}
	for seed := range soak.Few(make([]int, 30), 3) {
		func() {
			defer volumedirtest.KeepChanging(p.from, uint64(seed))()
			since = p.pull(t, since)
		}()
		since = p.pullExactly(t, since)
	}
}

func TestPullSendsOnlyWhatHasChanged(t *testing.T) {
	p, content := newPair(t), noise(4<<20)
	source, target := volumedirtest.Tree{T: t, Dir: p.from}, volumedirtest.Tree{T: t, Dir: p.to}
	source.Write("table", content)
	source.Write("old", "right")
	volumedirtest.Age(t)
	mark := p.pullExactly(t, volumedir.Mark{})
	if p.received < 4<<20 {
		t.Errorf("the progress ends at %d bytes", p.received)
	}
	source.Write("log", "changed")
	target.Write("old", "wrong") // shows whether the file is compared
	p.pull(t, mark)
	old, err := os.ReadFile(target.Path("old"))
	must(t, err)
	if p.received > 100<<10 || string(old) != "wrong" && !mark.Time.IsZero() {
		t.Errorf("the second pull has received %d bytes, and the old file is %s", p.received, old)
	}
	source.Write("table", "changed"+content[7:])
	p.pullExactly(t, volumedir.Mark{})
	if p.received > 100<<10 {
		t.Errorf("a pull without a mark has received %d bytes", p.received)
	}
}

func TestPullAfterAnInterruption(t *testing.T) {
	p := newPair(t)
	source := volumedirtest.NewTree(t, p.from)
	for i, limit := range []int64{1, 500, 100_000, 1 << 20, 1 << 20} {
		source.Write("table", noise(2<<20 + i*(3<<20))[i*(3<<20):])
		ctx, cancel := context.WithCancel(t.Context())
		_, err := transfer.Pull(ctx, p.dial, p.to, volumedir.Mark{}, func(bytes int64) {
			switch {
			case bytes >= limit && i == 4:
				cancel()
			case bytes >= limit:
				_ = p.conn.Close()
			}
		})
		cancel()
		if err == nil || i == 4 && !errors.Is(err, context.Canceled) {
			t.Fatalf("interrupted after %d bytes: %v", limit, err)
		}
		p.pullExactly(t, volumedir.Mark{})
	}
}

// rsync ends with the same status as for a file that changes under it.
func TestPullFailsIfAFileAtRestCannotBeCopied(t *testing.T) {
	need.Root(t)
	p := newPair(t)
	source := volumedirtest.Tree{T: t, Dir: p.from}
	source.Write("file", "content")
	must(t, errors.Join(unix.Setxattr(source.Path("file"), "user.origin", []byte("here"), 0), os.Mkdir(p.to, 0o700)))
	must(t, unix.Mount("ramfs", p.to, "ramfs", 0, "")) // has no extended attributes
	t.Cleanup(func() { _ = unix.Unmount(p.to, unix.MNT_DETACH) })
	_, err := transfer.Pull(t.Context(), p.dial, p.to, volumedir.Mark{}, nil)
	if err == nil || !strings.Contains(err.Error(), "user.origin") {
		t.Errorf("got %v", err)
	}
}

func TestPullFromAMissingDirectoryDeletesNothing(t *testing.T) {
	p := newPair(t)
	(&volumedirtest.Tree{T: t, Dir: p.to}).Write("file", "content")
	must(t, os.Remove(p.from))
	_, err := transfer.Pull(t.Context(), p.dial, p.to, volumedir.Mark{}, nil)
	_, lost := os.Stat(filepath.Join(p.to, "file"))
	if err == nil || !strings.Contains(err.Error(), "on the source: open "+p.from) || lost != nil {
		t.Errorf("got %v; the file: %v", err, lost)
	}
}

func TestServeRefusesToWriteAndToFollowLinks(t *testing.T) {
	p := newPair(t)
	for _, arguments := range []string{"--server\n-r\n.\nvolume/\n", "--server\n--sender\n-rL\n.\nvolume/\n"} {
		conn, err := p.dial(t.Context())
		must(t, err)
		go func() { _, _ = io.WriteString(conn, "r@RSYNCD: 29.0\nvolume\n"+arguments+"\n") }()
		must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
		// If it accepts the arguments, it waits for the next message.
		if got, err := io.ReadAll(conn); err != nil || !bytes.Contains(got, []byte("@RSYNCD: OK")) {
			t.Errorf("%q: %v after %q", arguments, err, got)
		}
		must(t, conn.Close())
	}
}

func TestPullCopiesNamesThatLookLikePatterns(t *testing.T) {
	p := newPair(t)
	source := volumedirtest.Tree{T: t, Dir: p.from}
	for _, name := range []string{`C:\docs\[draft] report.txt`, `a\*b`, `[x]\/y?\`, "**", "- a", "; b", "a\nb"} {
		source.Write(name, name)
	}
	p.pullExactly(t, volumedir.Mark{})
}

func TestPullWritesOnlyIntoTheTarget(t *testing.T) {
	p := newPair(t)
	outside := volumedirtest.Tree{T: t, Dir: filepath.Join(filepath.Dir(p.to), "outside")}
	outside.Write("file", "untouched")

	for _, name := range []string{"../outside/file", outside.Path("file"), "link/file", "last"} {
		(&volumedirtest.Tree{T: t, Dir: p.from}).Write(strings.TrimLeft(name, "./"), "from the source")
		must(t, os.RemoveAll(p.to))
		must(t, os.Mkdir(p.to, 0o700))
		must(t, os.Symlink(outside.Dir, filepath.Join(p.to, "link")))
		must(t, os.Symlink(outside.Path("file"), filepath.Join(p.to, "last")))

		pulled := transfer.PullListed(t.Context(), p.dial, p.to, name)
		if got, err := os.ReadFile(outside.Path("file")); string(got) != "untouched" {
			t.Fatalf("%s: the file outside has %q (%v); the pull: %v", name, got, err, pulled)
		}
	}
}

func TestServeWithoutTemporaryDirectory(t *testing.T) {
	p := newPair(t)
	(&volumedirtest.Tree{T: t, Dir: p.from}).Write("file", "content")
	t.Setenv("TMPDIR", filepath.Join(p.from, "missing"))
	p.pullExactly(t, volumedir.Mark{})
}

func TestTry(t *testing.T) {
	need.Program(t, "rsync")
	must(t, transfer.Try(t.Context()))

	dir := t.TempDir()
	t.Setenv("PATH", dir)
	must(t, os.WriteFile(filepath.Join(dir, "rsync"), []byte("#!/bin/sh\necho rsync version 9.0.0\n"), 0o700))
	if transfer.Try(t.Context()) == nil {
		t.Error("an rsync that copies nothing has passed")
	}
}

func TestCheck(t *testing.T) {
	need.Program(t, "rsync")
	must(t, transfer.Check())
	for version, usable := range map[string]bool{
		"": false, "rsync  version 3.1.2  protocol version 31": false, "rsync  version 3.1.3  protocol version 31": true,
		"rsync  version v3.2.3": true, "rsync  version 3.4.1\n ACLs, no xattrs": false, "openrsync: protocol 29": false,
	} {
		dir := t.TempDir()
		t.Setenv("PATH", dir)
		if version != "" {
			must(t, os.WriteFile(filepath.Join(dir, "rsync"), []byte("#!/bin/sh\necho '"+version+"'\n"), 0o700))
		}
		err := transfer.Check()
		if usable != (err == nil) || err != nil && !strings.Contains(err.Error(), "install the package rsync") {
			t.Errorf("%q: %v", version, err)
		}
	}
}
