package cluster

import (
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// replaced waits until count instances serve on the other nodes than n3.
func replaced(t *testing.T, tr *harness.Trio, count int) map[string]string {
	t.Helper()
	var now map[string]string
	tr.Await(t, "what was on n3 is replaced elsewhere", func() bool {
		now = tr.Serving(0)
		return len(now) == count && !on(now, "n3")
	})
	return now
}

// A disconnected node keeps serving, a dead one does not. In both cases its instances are replaced on other nodes, and
// when the node returns, no instance runs twice.
func TestNodesDieAndComeBackLate(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	tr := harness.NewTrioOf(t, harness.Built.Bin, func(o *node.ClusterOptions) { o.Member = `node_grace = "5s"` })
	before := tr.Settled(t, 0, 3)
	own := ""
	for id, at := range before {
		if at == "n3" {
			own = id
		}
	}
	harness.FailOn(t, tr.Hosts.Isolate(tr.Ctx, 3))
	replaced(t, tr, 3)
	if alive := tr.Births.Alive(); alive[own] == 0 || len(alive) != 4 {
		t.Errorf("n3 is cut off and should keep %s; what runs: %v", own, alive)
	}
	tr.Await(t, "n3's proxy serves from its own instance", func() bool { return tr.Served(2) })
	harness.FailOn(t, tr.Hosts.Heal(tr.Ctx))
	now := tr.Settled(t, 0, 3)
	if _, still := now[own]; still {
		t.Errorf("%s was replaced and serves again: %v", own, now)
	}

	tr.Await(t, "n3 to be ready again", func() bool {
		v, err := tr.Nodes[0].API.NodeView(tr.Ctx, "n3")
		return err == nil && (v.Status == nil || v.Status.State == core.NodeReady)
	})
	tr.Apply(t, 0, "hello", 6) // n3 gets instances again
	if now := tr.Settled(t, 0, 6); !on(now, "n3") {
		t.Fatalf("nothing is on n3: %v", now)
	}
	vanishes(t, tr)
	tr.OnceEach(t)
	tr.OneRoot(t)
}

// vanishes kills all processes of n3 and restarts it late.
func vanishes(t *testing.T, tr *harness.Trio) {
	t.Helper()
	harness.FailOn(t, tr.Hosts.Vanish(tr.Ctx, 3))
	now := replaced(t, tr, 6)
	if alive := tr.Births.Alive(); !harness.SameKeys(alive, now) {
		t.Errorf("%v runs, %v serves", alive, now)
	}
	for i := range 2 {
		if !tr.Served(i) {
			t.Errorf("%s does not serve", tr.Names[i])
		}
	}
	tr.Await(t, "the end of n3's instard is noticed", func() bool { return !tr.Nodes[2].Running() })
	harness.FailOn(t, tr.Nodes[2].Start(tr.Ctx))
	tr.Await(t, "n3's proxy serves again", func() bool { return tr.Served(2) })
	tr.Settled(t, 2, 6)
}
