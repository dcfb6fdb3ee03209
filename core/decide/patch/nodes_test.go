package patch

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

// world is a cluster for the tests of patches. It carries out every order at once.
type world struct {
	t     *testing.T
	patch core.Patch
	nodes map[string]*Machine
	now   time.Time
}

func newWorld(t *testing.T, names ...string) *world {
	w := &world{t: t, nodes: map[string]*Machine{}, now: time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)}
	w.patch = core.Patch{ID: "p", State: core.PatchRunning, Started: w.now}
	for _, name := range names {
		w.nodes[name] = &Machine{
			Known: true, Machine: core.Machine{Node: name, Timeout: core.Duration(time.Minute), Restart: []string{"kernel"}},
		}
		w.patch.Nodes = append(w.patch.Nodes, core.PatchNode{
			Node: name, State: core.StepReady, Since: w.now, Restart: []string{"kernel"}, Fixes: []string{"CVE-1"},
		})
	}
	return w
}

func (w *world) step(after time.Duration) string {
	w.t.Helper()
	w.now = w.now.Add(after)
	next, orders, _ := AdvanceNodes(w.patch, func(node string) Machine { return *w.nodes[node] }, w.now)
	w.patch = next
	for _, o := range orders {
		w.nodes[o.Node].Drained = !o.Undo
	}
	var out []string
	for _, n := range next.Nodes {
		text := n.Node + " " + string(n.State)
		if w.nodes[n.Node].Drained {
			text += " drained"
		}
		out = append(out, text)
	}
	return strings.Join(out, ", ")
}

func (w *world) is(got, want string) {
	w.t.Helper()
	if got != want {
		w.t.Fatalf("%s, not %s: %+v", got, want, w.patch.Nodes)
	}
}

// ran is the result of a command that fixes everything.
func (w *world) ran(node string, failure *core.Failure) {
	m := w.nodes[node]
	m.Run = &core.MachineRun{Patch: "p", Began: w.now, Ended: w.now, Failure: failure}
	if failure == nil {
		m.Restart, m.Open = nil, nil
	}
}

func TestNodesOneAfterTheOther(t *testing.T) {
	w := newWorld(t, "n1", "n2")
	w.nodes["n1"].Leads = true
	w.is(w.step(0), "n1 ready, n2 draining drained")
	w.nodes["n2"].Runs = "instances of service web are moved elsewhere"
	w.is(w.step(time.Minute), "n1 ready, n2 draining drained")
	w.nodes["n2"].Runs, w.nodes["n2"].Hold = "", "node n3 is down"
	w.is(w.step(time.Minute), "n1 ready, n2 draining drained")
	w.nodes["n2"].Hold = ""
	w.is(w.step(0), "n1 ready, n2 updating drained")
	w.is(w.step(time.Minute), "n1 ready, n2 updating drained")
	w.ran("n2", nil)
	w.nodes["n2"].Ill = "a target is not healthy"
	w.is(w.step(0), "n1 ready, n2 checking drained")
	w.nodes["n2"].Ill, w.nodes["n2"].Known = "", false
	w.is(w.step(0), "n1 ready, n2 checking drained")
	w.nodes["n2"].Known, w.nodes["n1"].Hold = true, "only this node carries route web"
	w.is(w.step(0), "n1 ready, n2 patched")
	if note := w.patch.Nodes[0].Note; note != "it waits: only this node carries route web" {
		t.Error(note)
	}
	w.nodes["n1"].Hold, w.nodes["n1"].Drained = "", true // drained by an operator for another reason
	w.is(w.step(0), "n1 draining drained, n2 patched")
	w.is(w.step(0), "n1 updating drained, n2 patched")
	w.ran("n1", nil)
	w.nodes["n1"].Open = []string{"CVE-1"}
	w.is(w.step(0), "n1 patched drained, n2 patched")
	if left := w.patch.Nodes[0].Left; len(left) != 1 || left[0] != "CVE-1" || w.patch.State != core.PatchDone {
		t.Errorf("%+v", w.patch)
	}
}

func TestNextNodeWaitsForTheServices(t *testing.T) {
	for want, happens := range map[string]func(*Machine){
		"n1 failed, n2 skipped":                   func(*Machine) {},
		"n1 patched, n2 draining drained":         func(m *Machine) { m.Down = nil },
		"n1 patched drained, n2 draining drained": func(m *Machine) { m.Drained = true },
	} {
		w := newWorld(t, "n1", "n2")
		w.step(0)
		w.nodes["n1"].Down = []string{"db"}
		w.is(w.step(0), "n1 updating drained, n2 ready")
		w.ran("n1", nil)
		w.is(w.step(0), "n1 checking, n2 ready")
		w.is(w.step(servesWithin-time.Second), "n1 checking, n2 ready")

		happens(w.nodes["n1"])
		w.is(w.step(time.Second), want)
	}
}

func TestNodesStop(t *testing.T) {
	late := func(w *world) string { return w.step(time.Minute + backWithin) }
	for name, c := range map[string]struct {
		happens func(*world) string
		want    string
		note    string
	}{
		"the command fails": {
			func(w *world) string { w.ran("n1", &core.Failure{Message: "status 1"}); return w.step(0) },
			"n1 failed drained, n2 skipped", "instar node drain n1 -undo",
		},
		"it does not come back": {late, "n1 failed drained, n2 skipped", "has not reported"},
		"half installed packages": {func(w *world) string {
			w.ran("n1", nil)
			w.nodes["n1"].Broken = "libc6 is half installed"
			return w.step(0)
		}, "n1 failed drained, n2 skipped", "libc6"},
		"it does not get healthy": {func(w *world) string {
			w.ran("n1", nil)
			w.nodes["n1"].Ill = "no engine"
			w.step(0)
			return w.step(healthyWithin)
		}, "n1 failed drained, n2 skipped", "no engine"},
		"nothing is mended": {func(w *world) string {
			w.ran("n1", nil)
			w.nodes["n1"].Restart, w.nodes["n1"].Open = []string{"kernel"}, []string{"CVE-1"}
			return w.step(0)
		}, "n1 failed, n2 skipped", "fixed nothing"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "n1", "n2")
			w.step(0)
			w.is(w.step(0), "n1 updating drained, n2 ready")
			w.is(c.happens(w), c.want)
			if note := w.patch.Nodes[0].Note; !strings.Contains(note, c.note) || w.patch.State != core.PatchDone {
				t.Errorf("%s, %s", w.patch.State, note)
			}
		})
	}
}

// A node that cannot be drained was not changed, so it takes instances again.
func TestNodeThatStaysFull(t *testing.T) {
	w := newWorld(t, "n1")
	w.nodes["n1"].Runs = "no room"
	w.step(0)
	w.is(w.step(emptyWithin), "n1 failed")
}

// A node that leaves the cluster does not delay the others.
func TestNodeThatLeaves(t *testing.T) {
	w := newWorld(t, "n1", "n2")
	w.step(0)
	w.is(w.step(0), "n1 updating drained, n2 ready")
	w.nodes["n1"].Gone, w.nodes["n1"].Drained = true, false
	w.is(w.step(0), "n1 skipped, n2 draining drained")
}

func TestCancelNodes(t *testing.T) {
	w := newWorld(t, "n1", "n2")
	w.step(0)
	if orders := CancelNodes(&w.patch, "ann", w.now); len(orders) != 1 || !orders[0].Undo {
		t.Error(orders)
	}
	w.nodes["n1"].Drained = false
	w.is(w.step(0), "n1 skipped, n2 skipped")
	w = newWorld(t, "n1", "n2")
	w.step(0)
	w.step(0)
	CancelNodes(&w.patch, "ann", w.now)
	w.is(w.step(0), "n1 updating drained, n2 skipped")
	w.ran("n1", nil)
	w.is(w.step(0), "n1 patched, n2 skipped")
}
