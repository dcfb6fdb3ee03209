package replica

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

var (
	must    = volumedirtest.Must
	volumes = []core.VolumeName{{Service: "db", Name: "data", Number: 1}, {Service: "db", Name: "log", Number: 1}}
)

// idleAgent is the agent of a node on which no program runs.
type idleAgent struct{ Agent }

func (idleAgent) WhileAtRest(ctx context.Context, _ []core.VolumeName, do func(context.Context) error,
) (time.Duration, error) {
	return 0, do(ctx)
}

// pair is n1 with two volumes, and n2 with their copy. The test begins the rounds.
type pair struct {
	*holder
	t      *testing.T
	source *Node
	peer   string // as whom the source sees the holder
	budget int64  // the bytes after which each connection breaks
}

func newState(t *testing.T) *state.State {
	st := state.New(coretest.NewStore())
	var group sync.WaitGroup
	group.Go(func() { _ = st.Run(t.Context()) })
	t.Cleanup(group.Wait)
	must(t, st.Ready(t.Context()))
	return st
}

func newPair(t *testing.T, newDir func() string) *pair {
	need.Program(t, "rsync")
	p, st := &pair{t: t, peer: "n2", budget: 1 << 30}, newState(t)
	replica := core.VolumeReplica{Format: 1, Service: "db", Node: "n2", Source: "n1", Volumes: volumes}
	newNode := func(name string) *Node {
		return New(Config{
			Node: name, Dir: volumedir.Dir(newDir()), State: st, Dial: p.dial, Logger: hclog.NewNullLogger(),
			Agent: func() (Agent, error) { return idleAgent{}, nil },
		})
	}
	p.source, p.holder = newNode("n1"), newHolder(newNode("n2"), replica, st.View)
	_, err := st.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		state.VolumeReplicas.Put(tx, replica.ID(), replica)
		for _, v := range volumes {
			state.Volumes.Put(tx, v.ID(), core.Volume{Format: 1, Service: "db", Name: v.Name, Node: "n1", Number: 1})
		}
		return nil
	})
	must(t, err)
	for i := range volumes {
		must(t, p.source.cfg.Dir.MakeSubvolume(t.Context(), volumedirtest.NewTree(t, p.tree(i).Dir).Dir))
	}
	return p
}

func (p *pair) tree(i int) *volumedirtest.Tree {
	return &volumedirtest.Tree{T: p.t, Dir: p.source.cfg.Dir.Volume("db", volumes[i].Name, 1)}
}

type breakingConn struct {
	net.Conn
	in io.Reader
}

func (c breakingConn) Read(buffer []byte) (int, error) {
	n, err := c.in.Read(buffer)
	if err != nil {
		_ = c.Close()
	}
	return n, err
}

func (p *pair) dial(context.Context, string) (net.Conn, error) {
	near, far := net.Pipe()
	peer := p.peer
	go func() { _, _ = p.source.Serve(p.t.Context(), far, peer), far.Close() }()
	return breakingConn{near, io.LimitReader(near, p.budget)}, nil
}

func (p *pair) round() error { return p.runRound(p.t.Context(), p.mayPull) }

func (p *pair) copied(i int) string {
	return p.cfg.Dir.ReplicaSlots(volumes[i]).Path(p.cfg.Dir.ReadHeld("db").Slot)
}

func (p *pair) catchUp() {
	p.t.Helper()
	must(p.t, p.round())
	for i := range volumes {
		volumedirtest.RequireEqual(p.t, p.tree(i).Dir, p.copied(i))
	}
}

// failsWith runs a round that must fail, and leave the copy as it was.
func (p *pair) failsWith(text string) {
	p.t.Helper()
	before, err := volumedir.Fingerprint(p.t.Context(), p.copied(0))
	must(p.t, err)
	failure := p.round()
	after, err := volumedir.Fingerprint(p.t.Context(), p.copied(0))
	if failure == nil || !strings.Contains(p.describe().Trouble, text) || err != nil || after != before {
		p.t.Fatalf("got %v, want %q; the copy is unchanged: %t, %v", failure, text, after == before, err)
	}
}

func TestRoundsByRsync(t *testing.T) {
	soak.Slow(t)
	testRounds(newPair(t, t.TempDir), byRsync)
}

func TestRoundsByBtrfs(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	need.Program(t, "mkfs.btrfs")
	testRounds(newPair(t, func() string {
		at, image := t.TempDir(), filepath.Join(t.TempDir(), "image")
		must(t, exec.Command("sh", "-c", `truncate -s 512M "$1" && mkfs.btrfs -q "$1" && mount -o loop "$1" "$2"`,
			"-", image, at).Run())
		t.Cleanup(func() { _ = unix.Unmount(at, unix.MNT_DETACH) })
		return filepath.Join(at, "volumes")
	}), byBtrfs)
}

func testRounds(p *pair, method string) {
	t, noise := p.t, make([]byte, 2<<20)
	p.catchUp()

	// The first volume arrives, and the second one does not.
	_, _ = rand.Read(noise)
	p.tree(0).Write("table", "new")
	p.tree(1).Write("journal", string(noise))
	p.budget = 1 << 20
	p.failsWith("volume db/log")
	p.budget = 1 << 30
	p.catchUp()
	p.catchUp()

	// Only changes travel, also after a restart of both nodes.
	p.budget = 200 << 10
	p.source, p.holder = New(p.source.cfg), newHolder(p.Node, p.replica, p.view)
	must(t, errors.Join(os.Truncate(p.tree(1).Path("journal"), 2<<20-5), os.Remove(p.tree(0).Path("table"))))
	p.catchUp()
	if p.describe().Method != method {
		t.Errorf("the copy is %+v", p.describe())
	}

	p.peer = "n3"
	p.failsWith("no such copy")
	p.peer = "n2"
	lost := p.tree(0).Dir + ".lost"
	must(t, os.Rename(p.tree(0).Dir, lost))
	p.failsWith("its data is missing")

	// Only the move for which the copy is reserved gets it.
	_, err := p.reserve(&core.VolumeMove{Name: "1-a", Volumes: volumes})
	must(t, err)
	arrived := core.Volume{Service: "db", Name: "data", Number: 2, Arrives: "1-other"}
	must(t, errors.Join(p.cfg.Dir.Arrive(&arrived), p.cfg.Dir.CheckVacant("db", "data", 2)))
	arrived.Arrives = "1-a"
	must(t, errors.Join(p.cfg.Dir.Arrive(&arrived), p.cfg.Dir.Arrive(&arrived)))
	volumedirtest.RequireEqual(t, lost, p.cfg.Dir.Volume("db", "data", 2))
}

func TestSourceIsLostBeforeAnAddedVolumeIsCopied(t *testing.T) {
	soak.Slow(t)
	for _, hadData := range []bool{false, true} {
		p := newPair(t, t.TempDir)
		p.catchUp()
		wider := p.replica
		wider.Volumes = append(slices.Clone(volumes), core.VolumeName{Service: "db", Name: "more", Number: 1})
		_, err := p.cfg.State.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
			state.VolumeReplicas.Put(tx, wider.ID(), wider)
			state.Volumes.Put(tx, "db/more", core.Volume{
				Format: 1, Service: "db", Name: "more", Node: "n1", Number: 1, Created: time.Now().Add(-time.Hour),
				Restored: hadData,
			})
			return nil
		})
		must(t, err)

		p.holder = newHolder(p.Node, wider, p.view)
		p.failsWith("its data is missing")
		taken, err := p.reserve(&core.VolumeMove{Name: "1-a", Volumes: wider.Volumes})
		if (err != nil) != hadData || time.Since(taken) < time.Hour-time.Second {
			t.Errorf("the volume had data: %t; a failover gets the data of %s, %v", hadData, taken, err)
		}

		// If the source returns, rounds go on.
		more := volumedirtest.NewTree(t, p.source.cfg.Dir.Volume("db", "more", 1))
		p.catchUp()
		volumedirtest.RequireEqual(t, more.Dir, p.cfg.Dir.ReplicaSlots(wider.Volumes[2]).Path(p.held.Slot))
	}
}

func TestBandwidthIsSharedByAllRounds(t *testing.T) {
	for _, limited := range []string{"sender", "receiver"} {
		synctest.Test(t, func(t *testing.T) {
			n, began := New(Config{State: newState(t), Bandwidth: 1 << 20}), time.Now()
			var group sync.WaitGroup
			for range 2 {
				ends := map[string]net.Conn{}
				ends["sender"], ends["receiver"] = net.Pipe()
				ends[limited] = n.limit(t.Context(), ends[limited], &core.VolumeReplica{})
				group.Go(func() { _, _ = ends["sender"].Write(make([]byte, 5<<20)) })
				group.Go(func() { _, _ = io.ReadFull(ends["receiver"], make([]byte, 5<<20)) })
			}
			group.Wait()
			if time.Since(began).Round(time.Second) != 10*time.Second {
				t.Errorf("10 MiB have passed the %s in %s", limited, time.Since(began))
			}
		})
	}
}
