package transfer_test

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core/platform/transfer"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
)

// dialer is the type of pair.dial.
type dialer = func(context.Context) (net.Conn, error)

// withRsyncBy uses another dialer for the third connection. With an empty source, that is the one of rsync.
func (p *pair) withRsyncBy(dial dialer) dialer {
	dials := 0
	return func(ctx context.Context) (net.Conn, error) {
		dials++
		if dials == 3 {
			return dial(ctx)
		}
		return p.dial(ctx)
	}
}

// rsync 3.2.7 can hang or break its protocol when it cannot copy a file that has several names.
func TestPullWhileHardLinksChange(t *testing.T) {
	transfer.SetMaxSilence(t, time.Minute)
	for name, change := range map[string]func(source *volumedirtest.Tree, received int64){
		"one shrinks during both attempts": func(source *volumedirtest.Tree, received int64) {
			size := int64(8 << 20)
			if received > 17<<20 {
				size = 4 << 20
			}
			_ = os.Truncate(source.Path("large"), size)
		},
		"three vanish": func(source *volumedirtest.Tree, _ int64) { _ = os.RemoveAll(source.Path("small")) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t)
			source := &volumedirtest.Tree{T: t, Dir: p.from}
			dial := p.withRsyncBy(func(ctx context.Context) (net.Conn, error) {
				source.Write("large", noise(16<<20))
				source.Write("small/1", "content")
				(&volumedirtest.Tree{T: t, Dir: p.to}).Write("large", "old")
				for link, file := range map[string]string{"large2": "large", "small/2": "small/1", "small/3": "small/1"} {
					must(t, os.Link(source.Path(file), source.Path(link)))
				}
				return p.dial(ctx)
			})
			mark, err := transfer.Pull(t.Context(), dial, p.to, volumedir.Mark{}, func(received int64) {
				if received > 1<<20 {
					change(source, received)
				}
			})
			must(t, err)
			p.pullExactly(t, mark)
		})
	}
}

func TestPullRepeatsWhatAChangeHasBroken(t *testing.T) {
	p := newPair(t)
	source := &volumedirtest.Tree{T: t, Dir: p.from}
	source.Write("large", noise(4<<20))
	must(t, os.Link(source.Path("large"), source.Path("second"))) // so that rsync copies it

	var once sync.Once
	_, err := transfer.Pull(t.Context(), p.dial, p.to, volumedir.Mark{}, func(received int64) {
		if received > 1<<20 {
			once.Do(func() {
				source.Write("new", "content")
				_ = p.conn.Close()
			})
		}
	})
	must(t, err)
	volumedirtest.RequireEqual(t, p.from, p.to)
}

func TestPullEndsASilentRsync(t *testing.T) {
	for name, script := range map[string]string{
		"the source is silent": "", "rsync ignores its connection": "#!/bin/sh\nexec /bin/sleep 600\n",
	} {
		t.Run(name, func(t *testing.T) {
			p, path := newPair(t), os.Getenv("PATH")
			transfer.SetMaxSilence(t, 200*time.Millisecond)
			dial := p.withRsyncBy(func(context.Context) (net.Conn, error) {
				if script != "" {
					dir := t.TempDir()
					must(t, os.WriteFile(filepath.Join(dir, "rsync"), []byte(script), 0o700))
					t.Setenv("PATH", dir)
				}
				near, far := net.Pipe()
				go func() { _, _ = io.Copy(io.Discard, far) }()
				return near, nil
			})
			_, err := transfer.Pull(t.Context(), dial, p.to, volumedir.Mark{}, nil)
			if err == nil || !strings.Contains(err.Error(), "no data has passed for 200ms") {
				t.Errorf("got %v", err)
			}
			t.Setenv("PATH", path)
			transfer.SetMaxSilence(t, time.Minute)
			p.pullExactly(t, volumedir.Mark{}) // no process is left that locks the directory
		})
	}
}

func TestASlowTransferIsNotSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		go func() {
			for range 5 {
				<-time.After(9 * time.Minute)
				_, _ = far.Write([]byte{0})
			}
		}()
		began := time.Now()
		err := transfer.LimitSilence(t.Context(), near, func(_ context.Context, conn net.Conn) error {
			_, err := io.ReadAll(conn)
			return err
		})
		if err == nil || time.Since(began) != 55*time.Minute {
			t.Errorf("ended after %s with %v", time.Since(began), err)
		}
	})
}

func TestPullBlocksLeavesOutTheRestOfAFile(t *testing.T) {
	p, content := newPair(t), noise(4<<20)
	source := volumedirtest.Tree{T: t, Dir: p.from}
	source.Write("table", content)
	mark := p.pullExactly(t, volumedir.Mark{})
	source.Write("table", "changed"+content[7:])
	_, err := transfer.PullBlocks(t.Context(), func(ctx context.Context) (net.Conn, error) {
		conn, err := p.dial(ctx)
		return shortConn{conn, io.LimitReader(conn, 100<<10)}, err
	}, p.to, mark)
	must(t, err)
	volumedirtest.RequireEqual(t, p.from, p.to)
}

// shortConn ends with its reader.
type shortConn struct {
	net.Conn
	in io.Reader
}

func (c shortConn) Read(buffer []byte) (int, error) { return c.in.Read(buffer) }
