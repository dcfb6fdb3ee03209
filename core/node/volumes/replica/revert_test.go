package replica

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/e2e/soak"
)

// keepFile returns a function that gives a file its current content again.
func keepFile(t *testing.T, path string) (revert func()) {
	data, err := os.ReadFile(path)
	must(t, err)
	return func() { must(t, os.WriteFile(path, data, 0o600)) }
}

func (p *pair) serialsFile() string { return filepath.Join(p.tree(0).Dir, "..", ".captures") }

func (p *pair) update(do func(*state.Tx)) { must(p.t, p.report(p.t.Context(), do)) }

func (p *pair) wantSetAside(count int) {
	p.t.Helper()
	if all := p.cfg.Dir.AllSnapshots(); len(all) != count {
		p.t.Fatalf("the holder has set aside %v, want %d", all, count)
	}
}

func TestRevertedSource(t *testing.T) {
	soak.Slow(t)
	p := newPair(t, t.TempDir)
	p.catchUp()
	toFirst, holderToFirst := keepFile(t, p.serialsFile()), keepFile(t, string(p.cfg.Dir)+"/.replicas/db.json")
	p.catchUp()
	p.catchUp()

	// A reverted holder only catches up.
	holderToFirst()
	p.holder = newHolder(p.Node, p.replica, p.view)
	p.catchUp()
	toLast := keepFile(t, p.serialsFile())

	// Refused rounds do not let the source catch up, also if it is from before its first capture.
	p.tree(0).Write("table", "old")
	for _, revert := range []func(){func() { must(t, os.Remove(p.serialsFile())) }, toFirst} {
		revert()
		for range 5 {
			p.failsWith("gone back in time")
		}
	}
	p.wantSetAside(0)

	p.update(func(tx *state.Tx) {
		vol, _ := state.Volumes.Get(tx, "db/data")
		vol.Accepted++
		state.Volumes.Put(tx, vol.ID(), vol)
		if _, counts := state.TakeRevertReport(tx, &p.replica); counts {
			t.Error("a report from before the choice holds the service again")
		}
	})
	p.catchUp()
	p.wantSetAside(1)

	// The abandoned line has had more rounds, but is older.
	toLast()
	p.failsWith("gone back in time")
}

func TestRevertedSourceHasMovedItsVolumes(t *testing.T) {
	soak.Slow(t)
	p := newPair(t, t.TempDir)
	p.catchUp()
	revert := keepFile(t, p.serialsFile())
	p.catchUp()

	moved := newHolder(p.Node, core.VolumeReplica{Service: "db", Node: "n2", Source: "n3"}, p.view)
	must(t, moved.protectMoved(t.Context(), &p.held))
	p.wantSetAside(0)

	revert()
	must(t, moved.protectMoved(t.Context(), &p.held))
	p.wantSetAside(1)
}
