package replica

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/compare"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/e2e/soak"
)

// newSettledPair returns a pair whose next rounds copy nothing.
func newSettledPair(t *testing.T) *pair {
	p := newPair(t, func() string { return filepath.Join(volumedirtest.TempDir(t), "volumes") })
	p.source.cfg.Current = func(context.Context) error { return nil }
	p.holders["db"] = p.holder

	volumedirtest.Age(t)
	p.catchUp()
	volumedirtest.Age(t)
	must(t, p.updateSlots(t.Context()))
	return p
}

func (p *pair) whole() *volumedirtest.Tree { return &volumedirtest.Tree{T: p.t, Dir: p.copied(0)} }

func (p *pair) compare() core.VolumeComparison {
	p.t.Helper()
	result, err := p.verify(p.t.Context(), reading{}, laterAttempts)
	must(p.t, err)
	p.found.moveTo(&result)
	return result
}

// wantOne checks the only difference of a result, and the content that was set aside for it.
func (p *pair) wantOne(result *core.VolumeComparison, path, how, content string) {
	p.t.Helper()
	want := fmt.Sprintf("%q %s", "db/data/"+path, how)
	aside, _ := os.ReadFile(filepath.Join(result.SetAside, "db/data", path))
	if result.Differences != 1 || result.Examples[0] != want || string(aside) != content {
		p.t.Fatalf("got %+v with %q set aside; want %s with %q", result, aside, want, content)
	}
}

func TestDamageIsFoundAndRepaired(t *testing.T) {
	soak.Only(t)
	for name, test := range map[string]struct {
		damage           func(p *pair)
		path, how, aside string
	}{
		"one byte":     {func(p *pair) { p.whole().Write("two", "2223") }, "two", "has other content", "2223"},
		"deleted file": {func(p *pair) { must(p.t, os.Remove(p.whole().Path("two"))) }, "two", "is missing", ""},
		"extra file":   {func(p *pair) { p.whole().Write("blue/x", "x") }, "blue/x", "is not in the volume", "x"},
		"spare slot": {func(p *pair) {
			p.whole().Write("two", "2223")
			must(p.t, p.round())
		}, "two", "has other content", "2223"},
		"busy directory": {func(p *pair) {
			p.whole().Write("blue/sub/version", "1.1")
			p.tree(0).Write("blue/new", "new")
		}, "blue/sub/version", "has other content", "1.1"},
		"mirror": {func(p *pair) {
			mirror := volumedirtest.Tree{T: p.t, Dir: p.source.cfg.Dir.MirrorSlots(volumes[0], "n2").Path(mirrorSlot)}
			mirror.Write("two", "2223")
			must(p.t, p.updateSlots(p.t.Context()))
		}, "two", "has other content", "2223"},
		"a round comes first": {func(p *pair) {
			p.whole().Write("two", "longer")
			must(p.t, p.updateSlots(p.t.Context()))
		}, "two", "has other content", "longer"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newSettledPair(t)
			test.damage(p)
			p.wantOne(new(p.compare()), test.path, test.how, test.aside)

			for _, slot := range []string{slotA, slotB} {
				volumedirtest.RequireEqual(t, p.tree(0).Dir, p.cfg.Dir.ReplicaSlots(volumes[0]).Path(slot))
			}
			if again := p.compare(); again.Differences+again.Changing > 0 || again.Files == 0 {
				t.Errorf("after the repair: %+v", again)
			}
		})
	}
}

func TestChangesAreNoDifferences(t *testing.T) {
	soak.Only(t)
	p := newSettledPair(t)
	before := p.compare()
	p.tree(0).Write("one", "new!")
	volumedirtest.Cases["renamed directory"](p.tree(1))
	if got := p.compare(); got.Differences+got.Changing > 0 || got.Files != before.Files-1 {
		t.Errorf("files that have changed once: %+v; before: %+v", got, before)
	}

	// A program writes after each capture.
	dial, count := p.cfg.Dial, 0
	p.cfg.Dial = func(ctx context.Context, node string) (net.Conn, error) {
		count++
		p.tree(0).Write("one", strconv.Itoa(count))
		return dial(ctx, node)
	}
	if got := p.compare(); got.Differences > 0 || got.Changing != 1 || got.Files != before.Files-2 {
		t.Errorf("a file that keeps changing: %+v; before: %+v", got, before)
	}

	random := rand.New(rand.NewPCG(1, 2))
	p.cfg.Dial = func(ctx context.Context, node string) (net.Conn, error) {
		volumedirtest.ChangeAtRandom(p.tree(0).Dir, random, 5)
		return dial(ctx, node)
	}
	for range 5 {
		if got := p.compare(); got.Differences > 0 {
			t.Fatalf("random changes: %+v", got)
		}
	}
}

func TestMoveComparesInItsPause(t *testing.T) {
	soak.Slow(t)
	p := newSettledPair(t)
	move := &core.VolumeMove{Service: "db", Name: "1-a", From: "n1", To: "n2", Volumes: volumes}
	atRest := func(transfer func() error) (*core.VolumeComparison, error) {
		return p.CompareAtRest(t.Context(), move, &p.replica, func(context.Context) error { return transfer() })
	}
	must(t, p.CompareAhead(t.Context(), move, &p.replica, nil))

	p.whole().Write("two", "2223")
	result, err := atRest(func() error { return nil })
	if err == nil || result.IsComplete() {
		t.Fatalf("a difference that stays: %+v, %v", result, err)
	}

	result, err = atRest(p.round)
	must(t, err)
	p.wantOne(result, "two", "has other content", "2223")
	volumedirtest.RequireEqual(t, p.tree(0).Dir, p.copied(0))

	p.peer = "n3"
	if _, err := atRest(p.round); err == nil || !strings.Contains(err.Error(), "no such copy") {
		t.Errorf("another node gets %v", err)
	}

	_, err = p.cfg.State.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		state.Nodes.Put(tx, "n1", core.Node{Format: 1, Name: "n1", Shutdown: &core.Shutdown{Began: time.Now()}})
		return nil
	})
	must(t, err)
	if result, err := atRest(p.round); err != nil || result.IsComplete() {
		t.Errorf("in a shutdown: %+v, %v", result, err)
	}
}

func TestMoveWithoutACopyCompares(t *testing.T) {
	soak.Only(t)
	p := newSettledPair(t)
	move := &core.VolumeMove{
		Format: 1, Service: "db", Name: "1-a", From: "n1", To: "n2", Volumes: volumes[:1], State: core.VolumeSending,
	}
	_, err := p.cfg.State.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		state.VolumeMoves.Put(tx, "db", *move)
		return nil
	})
	must(t, err)

	to := volumedirtest.Tree{T: t, Dir: p.cfg.Dir.Incoming(volumedir.Incoming{Service: "db", Volume: "data", Move: "1-a"})}
	transfer := func(context.Context) error { return exec.Command("rsync", "-aHAXS", p.tree(0).Dir+"/", to.Dir).Run() }
	must(t, transfer(t.Context()))
	must(t, p.CompareAhead(t.Context(), move, nil, nil))

	to.Write("two", "2223")
	result, err := p.CompareAtRest(t.Context(), move, nil, transfer)
	must(t, err)
	p.wantOne(result, "two", "has other content", "2223")
	volumedirtest.RequireEqual(t, p.tree(0).Dir, to.Dir)
}

func TestUnreadableOriginalIsNeitherVerifiedNorADifference(t *testing.T) {
	soak.Only(t)
	p := newSettledPair(t)
	f, err := os.Open(p.tree(0).Path("two"))
	must(t, err)
	defer func() { must(t, f.Close()) }()
	_, err = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK) // not even root can open it
	must(t, err)

	move := &core.VolumeMove{Service: "db", Name: "1-a", From: "n1", To: "n2", Volumes: volumes}
	moved, err := p.CompareAtRest(t.Context(), move, &p.replica, nil)
	must(t, err)
	for _, got := range []core.VolumeComparison{*moved, p.compare()} {
		if got.Differences > 0 || !strings.Contains(got.Failure, `"db/data/two" cannot be read`) {
			t.Errorf("got %+v", got)
		}
	}
}

func TestScheduledComparisonsHaveALimitedRate(t *testing.T) {
	tree := volumedirtest.Tree{T: t, Dir: t.TempDir()}
	tree.Write("table", strings.Repeat("row.", 1<<20))
	for isLimited, want := range map[bool]time.Duration{true: 4 * time.Second, false: 0} {
		synctest.Test(t, func(t *testing.T) {
			listed, began := New(Config{VerifyRate: 1 << 20}).treeFor(&request{Limited: isLimited}, tree.Dir), time.Now()
			must(t, listed.List(t.Context(), func(compare.Entry) error { return nil }))
			if time.Since(began).Round(time.Second) != want {
				t.Errorf("4 MiB took %s, want %s", time.Since(began), want)
			}
		})
	}
}

func TestSchedule(t *testing.T) {
	const day = 24 * time.Hour
	ago := func(d time.Duration) time.Time { return time.Now().Add(-d) }
	failed := func(d time.Duration) core.ReplicaVerification {
		return core.ReplicaVerification{Comparison: &core.VolumeComparison{Ended: ago(d), Failure: "broken"}}
	}
	for name, test := range map[string]struct {
		last  core.ReplicaVerification
		runs  time.Duration
		isDue bool
	}{
		"a new copy":          {core.ReplicaVerification{}, time.Minute, false},
		"never compared":      {core.ReplicaVerification{}, 2 * time.Hour, true},
		"six days ago":        {core.ReplicaVerification{Verified: ago(6 * day)}, 9 * day, false},
		"before a restart":    {core.ReplicaVerification{Verified: ago(8 * day)}, time.Minute, true},
		"the clock was ahead": {core.ReplicaVerification{Verified: ago(-30 * day)}, day, true},
		"has just failed":     {failed(time.Minute), day, false},
		"failed yesterday":    {failed(day), day, true},
	} {
		if isDue(&test.last, core.DefaultVerifyEvery, ago(test.runs)) != test.isDue {
			t.Errorf("%s: want due = %t", name, test.isDue)
		}
	}
}
