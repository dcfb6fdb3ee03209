package replica

import (
	"math/rand/v2"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

func (p *pair) restartHolder() { p.holder = newHolder(New(p.cfg), p.replica, p.view) }
func (p *pair) restartSource() { p.source = New(p.source.cfg) }

// foundByRounds updates both slots, and returns what the rounds have to report.
func (p *pair) foundByRounds() (result core.VolumeComparison) {
	p.t.Helper()
	p.catchUp()
	p.catchUp()
	p.found.moveTo(&result)
	return result
}

func TestRoundsReportWhatTheyRepair(t *testing.T) {
	soak.Only(t)
	const path, content = "blue/sub/version", "has other content"
	for name, test := range map[string]struct {
		damage     func(p *pair)
		how, aside string
	}{
		"longer":  {func(p *pair) { p.whole().Write(path, "longer") }, content, "longer"},
		"deleted": {func(p *pair) { must(p.t, os.Remove(p.whole().Path(path))) }, "is missing", ""},
		"another mtime": {func(p *pair) {
			must(p.t, os.WriteFile(p.whole().Path(path), []byte("1.1"), 0o600))
		}, content, "1.1"},
		"the holder restarts": {func(p *pair) {
			p.whole().Write(path, "1.1")
			p.restartHolder()
		}, content, "1.1"},
		"in the spare slot": {func(p *pair) {
			p.whole().Write(path, "1.1")
			must(p.t, p.round())
			p.restartHolder()
		}, content, "1.1"},
		"the source restarts, and no ctime is new": {func(p *pair) {
			p.whole().Write(path, "1.1")
			must(p.t, p.updateSlots(p.t.Context()))
			p.restartSource()
		}, content, "1.1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newSettledPair(t)
			volumedirtest.Age(t)
			test.damage(p)
			for _, busy := range []string{"blue/busy", "blue/sub/busy"} {
				must(t, os.WriteFile(p.tree(0).Path(busy), nil, 0o600))
			}

			p.wantOne(new(p.foundByRounds()), path, test.how, test.aside)
			p.restartHolder()
			if again := p.foundByRounds(); again.Differences > 0 {
				t.Errorf("after the repair: %+v", again)
			}
		})
	}
}

func TestRoundsReportWithoutReliableTimes(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	p := newPair(t, func() string {
		dir := t.TempDir()
		must(t, unix.Mount("tmpfs", dir, "tmpfs", 0, ""))
		t.Cleanup(func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
		return dir
	})
	p.foundByRounds()

	volumedirtest.Age(t)
	p.whole().Write("two", "2223")
	p.tree(0).Write("one", "new!")
	p.wantOne(new(p.foundByRounds()), "two", "has other content", "2223")

	volumedirtest.Age(t)
	must(t, os.Remove(p.whole().Path("two")))
	p.wantOne(new(p.foundByRounds()), "two", "is missing", "")
}

func TestChangesDuringARestartAreNoDamage(t *testing.T) {
	soak.Only(t)
	p := newSettledPair(t)
	wantNothing := func(after string) {
		p.restartHolder()
		if got := p.foundByRounds(); got.Differences > 0 {
			t.Fatalf("after %s: %+v", after, got)
		}
	}

	p.tree(0).Write("daily.0/dump", "Monday")
	p.tree(0).Write("daily.1/dump", "Saturday")
	volumedirtest.Age(t)
	p.foundByRounds()
	must(t, os.Rename(p.tree(0).Path("daily.1"), p.tree(0).Path("daily.2")))
	must(t, os.Rename(p.tree(0).Path("daily.0"), p.tree(0).Path("daily.1")))
	wantNothing("a rotation of directories")

	noise := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // it never fails
	p.tree(0).Write("noise", string(noise))
	p.budget = 64 << 10
	p.failsWith("volume db/data")
	p.budget = 1 << 30
	wantNothing("an interrupted round")

	random := rand.New(rand.NewPCG(1, 2))
	for range 8 {
		volumedirtest.ChangeAtRandom(p.tree(0).Dir, random, 10)
		wantNothing("random changes")
	}
}
