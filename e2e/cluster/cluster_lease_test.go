package cluster

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// The lease holder of a shared compute target is killed while it creates three instances: one exists, but the driver
// has not answered yet. Another node takes over, finds this instance, creates the other two, and the rollout succeeds.
func TestLeaseHolderDiesInARollout(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	a := newAccount(t)
	a.declare(t, 0, 1)
	holder := a.served(t)
	shoppers := harness.StartCustomers(a.Dial, a.Addresses)
	before := len(a.calls(t))
	a.hold(t)
	a.declare(t, 1, 3, "-detach")
	if now, _ := a.asked(t, before, ""); now != holder {
		t.Fatalf("%s held the lease, and %s makes instances", holder, now)
	}
	a.held(t)
	rest := a.others(holder)
	harness.FailOn(t, a.Node(holder).Kill())
	second, from := a.asked(t, before, holder)
	a.release(t)
	heir, ids := a.won(t, rest[0], 3)
	if heir != second {
		t.Errorf("%s created the instances, but %s holds the lease", second, heir)
	}

	a.back(t, holder)
	if again, now := a.succeeded(t, rest[0], 3); again != heir || !harness.SameKeys(now, ids) {
		t.Errorf("%s is back: %s acts for %v; before it was %s for %v", holder, again, now, heir, ids)
	}
	a.onceAtBackend(t, ids)
	a.onlyBy(t, heir, from)
	shoppers.Leave(t)
	a.OneRoot(t)
}

// The lease holder of a shared compute target restarts, and nothing changes. Then it is paused during a rollout until
// another node has taken over and finished the rollout. When it continues with its old state and pending calls, it
// changes nothing.
func TestLeaseHolderStandsStill(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	a := newAccount(t)
	a.declare(t, 0, 1)
	first, ids := a.succeeded(t, 0, 1)
	before := len(a.calls(t))
	harness.FailOn(t, a.Node(first).Restart(a.Ctx))
	a.back(t, first)
	if _, now := a.succeeded(t, 0, 1); !harness.SameKeys(now, ids) {
		t.Errorf("%s was restarted: %v before, %v now", first, ids, now)
	}
	if calls := a.calls(t); len(calls) > before {
		t.Errorf("%s was restarted: %v", first, calls[before:])
	}

	holder := a.served(t)
	shoppers := harness.StartCustomers(a.Dial, a.Addresses)
	before = len(a.calls(t))
	a.hold(t)
	a.declare(t, 0, 3, "-detach")
	if now, _ := a.asked(t, before, ""); now != holder {
		t.Fatalf("%s held the lease, and %s makes instances", holder, now)
	}
	a.held(t)
	rest := a.others(holder)
	harness.FailOn(t, a.Node(holder).Pause())
	_, from := a.asked(t, before, holder)
	a.release(t) // including the pending calls of the paused holder
	heir, ids := a.won(t, rest[0], 3)

	harness.FailOn(t, a.Node(holder).Continue())
	a.back(t, holder)
	if again, now := a.succeeded(t, rest[0], 3); again != heir || !harness.SameKeys(now, ids) {
		t.Errorf("%s continues: %s acted for %v; before it was %s for %v", holder, again, now, heir, ids)
	}
	a.declare(t, rest[1], 4)
	_, ids = a.succeeded(t, rest[0], 4)
	a.onceAtBackend(t, ids)
	a.onlyBy(t, heir, from)
	shoppers.Leave(t)
	a.OneRoot(t)
}

// A machine that is retired must not take the instances of the whole cluster with it.
func TestTeardownKeepsSharedTargets(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	a := newAccount(t)
	a.declare(t, 0, 1)
	holder, ids := a.succeeded(t, 0, 1)
	retired := a.Node(holder)
	harness.FailOn(t, retired.Stop(a.Ctx))
	if out := harness.Execute(t, retired.Binary("instard"), "teardown",
		"-yes", "-data-dir", retired.DataDir()); !strings.Contains(out, "add -shared") {
		t.Errorf("teardown does not say what it has kept: %s", out)
	}
	a.onceAtBackend(t, ids)
}

// served adds routes on all nodes except the lease holder, and returns the holder.
func (a *account) served(t *testing.T) (holder string) {
	t.Helper()
	holder, _ = a.succeeded(t, 0, 1)
	a.expose(t, holder)
	a.declare(t, 0, 2)
	again, _ := a.succeeded(t, 0, 2)
	if again != holder {
		t.Fatalf("the lease has gone from %s to %s, and nothing had happened", holder, again)
	}
	return holder
}

// back waits until a node has caught up and the others report it as ready.
func (a *account) back(t *testing.T, name string) {
	t.Helper()
	n := a.Node(name)
	if !n.Running() {
		harness.FailOn(t, n.Start(a.Ctx))
	}
	a.Await(t, name+" is ready again", func() bool {
		health, err := n.API.Health(a.Ctx)
		if err != nil || !health.Ready {
			return false
		}
		for _, i := range a.others(name) {
			v, err := a.Nodes[i].API.NodeView(a.Ctx, name)
			if err != nil || (v.Status != nil && v.Status.State != core.NodeReady) {
				return false
			}
		}
		return true
	})
}

// onlyBy fails the test if the journal has a call to the driver of another node after a position.
func (a *account) onlyBy(t *testing.T, holder string, from int) {
	t.Helper()
	for _, c := range a.calls(t)[from:] {
		if c.Node != holder && (c.Event == "create" || c.Event == "destroy") {
			t.Errorf("%s was called to %s %s while %s held the lease", c.Node, c.Event, c.Instance, holder)
		}
	}
}
