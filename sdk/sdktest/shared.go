package sdktest

import (
	"slices"

	"github.com/instarhq/instar/sdk"
)

// These checks are about backends that a driver shares: with an operator, another node, or another cluster.

const (
	foreignPromise = "the driver leaves alone what others have configured at its backend"
	nodePromise    = "the next holder of the lease finds the whole state at the backend"
	onOneNode      = "a shared target must not keep its state on one node"
)

var computeShared = []computeCheck{
	{"target/removal-keeps", "RemoveTarget does not change instances", func(c *computeRun) {
		c.needsCapability(sdk.CapTargetRemoval)
		c.needs(c.Reopen != nil, "Reopen")
		made := c.create(c.spec())
		removeTarget(c, c.Driver)
		c.reopen()
		c.same("after RemoveTarget", c.running(made.ID), made)
	}},
	{"backend/foreign", foreignPromise, func(c *computeRun) {
		unchanged := c.watchForeign(c)
		id := c.create(c.spec()).ID
		unchanged("Create")
		c.destroy(id)
		c.removeFetched()
		unchanged("Destroy and Prune")
	}},
	{"shared/other-node", "I4: " + nodePromise, func(c *computeRun) {
		needsShared(c, c.Driver, c.Unconfigured)
		spec := c.spec()
		made := c.create(spec)

		back := moveLease(c, &c.Harness, &c.Driver, c.Unconfigured, c.Configure)
		c.atEnd(back)
		eventually(c, c.patience(), "another node lists the instance: "+onOneNode, func() bool {
			_, ok := c.listed(spec.ID)
			return ok
		})
		c.labels("on another node", c.running(spec.ID), made)
		c.destroy(spec.ID)
		c.nothingOf(spec.ID)
	}},
}

var trafficShared = []trafficCheck{
	{"target/removal-keeps", "RemoveTarget does not change routes", func(c *trafficRun) {
		if !c.has(sdk.CapTargetRemoval) {
			c.Skipf("not run: the driver does not declare capability %q", sdk.CapTargetRemoval)
		}
		c.needsReopen()
		r := next(c.route(), pool(1, 1, c.closed(1)))
		c.apply(r)
		removeTarget(c, c.Driver)
		c.Driver = c.Reopen(c)
		c.inEffect(r)
	}},
	{"backend/foreign", foreignPromise, func(c *trafficRun) {
		unchanged := c.watchForeign(c)
		r := next(c.route(), pool(1, 1, c.closed(1)))
		c.apply(r)
		unchanged("Apply")
		if ids := c.list(); !slices.Equal(ids, []string{r.ID}) {
			c.Errorf("List returns %q, want only %s: the daemon removes each listed route that it does not know", ids, r.ID)
		}
		c.remove(r, r.Generation+1)
		unchanged("Remove")
	}},
	{"shared/other-node", "I7: " + nodePromise, checkOtherNode},
	{"shared/other-cluster", "another cluster's routes are neither listed nor changed", checkOtherCluster},
}

func checkOtherNode(c *trafficRun) {
	needsShared(c, c.Driver, c.Unconfigured)
	old, gone := next(c.route(), pool(1, 1, c.closed(1))), next(c.route(), pool(1, 1, c.closed(1)))
	current := next(old, pool(2, 1, c.closed(2)))
	c.apply(current)
	c.apply(gone)
	c.remove(gone, gone.Generation+1)

	back := moveLease(c, &c.Harness, &c.Driver, c.Unconfigured, c.Configure)
	c.atEnd(back)
	if !slices.Contains(c.list(), current.ID) {
		c.Fatalf("another node does not list the route: %s", onOneNode)
	}
	for _, r := range []sdk.Route{old, gone} {
		wantCode(c, c.Driver.Apply(c.Context(), r), sdk.CodeConflict,
			"%s: Apply of an older generation on another node", onOneNode)
	}
	c.inEffect(current)

	// The first node must not bring back what it remembers.
	newest := next(current, pool(3, 1, c.closed(3)))
	c.apply(newest)
	back()
	c.inEffect(newest)
}

func checkOtherCluster(c *trafficRun) {
	needsShared(c, c.Driver, c.Unconfigured)
	ours := next(c.route(), pool(1, 1, c.closed(1)))
	c.apply(ours)

	other := c.Configure
	other.Cluster, other.StateDir = newID("other"), c.TempDir()
	back := switchTo(c, &c.Driver, c.Unconfigured, other, c.Configure)
	c.atEnd(back)
	if slices.Contains(c.list(), ours.ID) {
		c.Errorf("List has a route of another cluster, so the daemon would remove it")
	}
	theirs := next(c.route(), pool(1, 1, c.closed(2)))
	c.apply(theirs)
	c.remove(theirs, theirs.Generation+1)

	back()
	if o, err := c.Driver.Observe(c.Context(), ours.ID); err != nil || !o.Listening {
		c.Fatalf("%s: the route of another cluster is %+v, %v", notItsOwn, o, err)
	}
	c.inEffect(ours)
}

const notItsOwn = "the driver has changed or removed configuration that is not its own"

// watchForeign returns a function that checks that the foreign configuration is as it is now.
func (h *Harness) watchForeign(t T) (unchanged func(after string)) {
	t.Helper()
	if h.Foreign == nil {
		t.Skipf("not run: the fixture has no Foreign")
	}
	before := h.Foreign(t)
	if before == "" {
		t.Fatalf("%s: after Configure, there is none", notItsOwn)
	}

	return func(after string) {
		t.Helper()
		if now := h.Foreign(t); now != before {
			t.Fatalf("%s: after %s it is %s, and it was %s", notItsOwn, after, clip(now), clip(before))
		}
	}
}

func needsShared[D sdk.Driver](t T, d D, fresh func(T) D) {
	t.Helper()
	if describe(t.Context(), t, d).Scope != sdk.ScopeCluster {
		t.Skipf("not run: the driver does not have the scope cluster")
	}
	if fresh == nil {
		t.Skipf("not run: the fixture has no Unconfigured")
	}
}

// switchTo replaces a driver by a process with another request. back returns to the first request, once.
func switchTo[D sdk.Driver](t T, d *D, fresh func(T) D, other, first sdk.ConfigureRequest) (back func()) {
	open := func(req sdk.ConfigureRequest) {
		*d = fresh(t)
		if err := (*d).Configure(t.Context(), req); err != nil {
			t.Fatalf("Configure for node %s of cluster %s: %v", req.Node, req.Cluster, err)
		}
	}
	open(other)

	isBack := false
	return func() {
		if !isBack {
			isBack = true
			open(first)
		}
	}
}

// moveLease is switchTo for another node of the same cluster.
func moveLease[D sdk.Driver](t T, h *Harness, d *D, fresh func(T) D, first sdk.ConfigureRequest) (back func()) {
	t.Helper()
	here := h.attributes(t, *d)[sdk.Identity]
	other := first
	other.Node, other.StateDir = newID("node"), t.TempDir()
	back = switchTo(t, d, fresh, other, first)

	if there := h.attributes(t, *d)[sdk.Identity]; there != here {
		back()
		t.Skipf("not run: the lease can never move, because the identity is %q on one node and %q on another", here, there)
	}
	return back
}
