package sdktest

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/sdk"
)

var trafficMemory = []trafficCheck{
	{"remove/idempotent", "Remove removes the route and is idempotent", func(c *trafficRun) {
		r := next(c.route(), pool(1, 1, c.closed(1)))
		c.apply(r)
		for range 3 {
			c.remove(r, r.Generation+1)
		}
		c.absent(r)
	}},
	{"remove/unknown-route", "I7: Remove of an unknown route succeeds, and is remembered", func(c *trafficRun) {
		late := next(c.route(), pool(1, 1, c.closed(1)))
		if err := c.Driver.Remove(c.Context(), late.ID, late.Generation+1, 0); err != nil {
			c.Fatalf("Remove of an unknown route: %v", err)
		}
		wantCode(c, c.Driver.Apply(c.Context(), late), sdk.CodeConflict, "Apply that arrives after the Remove of its route")
	}},
	{"remove/older-apply", "I7: an older Apply does not restore a removed route", func(c *trafficRun) {
		old := next(c.route(), pool(1, 1, c.closed(1)))
		current := next(old, pool(2, 1, c.closed(2)))
		c.apply(current)
		c.remove(current, current.Generation+1)
		for _, r := range []sdk.Route{old, current} {
			wantCode(c, c.Driver.Apply(c.Context(), r), sdk.CodeConflict, "Apply of generation %d after removal with %d",
				r.Generation, current.Generation+1)
		}
		c.absent(current)
		again := current
		again.Generation += 2
		c.apply(again)
		c.inEffect(again)
	}},
	{"apply/survives-restart", "applied routes are kept when the driver's process is replaced", func(c *trafficRun) {
		c.needsReopen()
		r := next(c.route(), pool(1, 100, c.closed(1)), sdk.Pool{
			Revision: 2, Preview: true, Endpoints: []sdk.Endpoint{{ID: "web-2", Address: c.closed(2)}},
		})
		c.apply(r)
		c.Driver = c.Reopen(c)
		c.inEffect(r)
	}},
	{
		"apply/older-generation-after-restart", "I7: a new process refuses older generations, also of removed routes",
		func(c *trafficRun) {
			c.needsReopen()
			kept, removed := next(c.route(), pool(1, 1, c.closed(1))), next(c.route(), pool(1, 1, c.closed(1)))
			newer := next(kept, pool(2, 1, c.closed(2)))
			c.apply(newer)
			c.apply(removed)
			c.remove(removed, removed.Generation+1)
			c.Driver = c.Reopen(c)
			wantCode(c, c.Driver.Apply(c.Context(), kept), sdk.CodeConflict, "Apply of an older generation in a new process")
			wantCode(c, c.Driver.Apply(c.Context(), removed), sdk.CodeConflict, "Apply of a removed generation in a new process")
			c.inEffect(newer)
			c.absent(removed)
		},
	},
	{"apply/cancelled", "a cancelled Apply returns soon and can be repeated", func(c *trafficRun) {
		r := next(c.route(), pool(1, 1, c.closed(1)))
		ctx, cancel := context.WithCancel(c.Context())
		cancel()
		ended := make(chan error, 1)
		go func() { ended <- c.Driver.Apply(ctx, r) }()
		awaitEnd(c, c.soon(), ended, "Apply")
		if !c.Failed() {
			c.apply(r)
			c.inEffect(r)
		}
	}},
}

func (c *trafficRun) needsReopen() {
	c.Helper()
	if c.Reopen == nil {
		c.Skipf("not run: the fixture has no Reopen")
	}
}

func (c *trafficRun) remove(r sdk.Route, generation uint64) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), c.patience())
	defer cancel()
	if err := c.Driver.Remove(ctx, r.ID, generation, time.Second); err != nil {
		c.Fatalf("Remove %s with generation %d: %v", r.ID, generation, err)
	}
}

// absent checks that the data plane does not have a route.
func (c *trafficRun) absent(r sdk.Route) {
	c.Helper()
	_, err := c.Driver.Observe(c.Context(), r.ID)
	wantCode(c, err, sdk.CodeNotFound, "Observe of a removed route")
	list, err := c.Driver.List(c.Context())
	if err != nil || slices.Contains(list, r.ID) {
		c.Errorf("List returns %q, %v; want it without %s", list, err, r.ID)
	}
}
