package sdktest

import (
	"fmt"
	"slices"
	"sync"

	"github.com/instarhq/instar/sdk"
)

var trafficState = []trafficCheck{
	{"apply/observed", "Observe returns the applied state", func(c *trafficRun) {
		r := next(c.route(), pool(1, 100, c.closed(1)), sdk.Pool{
			Revision: 2, Preview: true, Endpoints: []sdk.Endpoint{{ID: "web-2", Address: c.closed(2)}},
		})
		c.apply(r)
		c.inEffect(r)
		list, err := c.Driver.List(c.Context())
		if err != nil || !slices.Contains(list, r.ID) {
			c.Errorf("List returns %q, %v; want %s in it", list, err, r.ID)
		}
	}},
	{"apply/whole-state", "Apply replaces the whole state of a route", func(c *trafficRun) {
		first := next(c.route(), pool(1, 1, c.closed(1)), pool(2, 1, c.closed(2)))
		c.apply(first)
		second := next(first, pool(2, 1, c.closed(2)))
		c.apply(second)
		c.inEffect(second)
		empty := next(second)
		c.apply(empty)
		c.inEffect(empty)
	}},
	{"apply/older-generation", "I7: Apply of an older generation is Conflict and changes nothing", func(c *trafficRun) {
		old := next(c.route(), pool(1, 1, c.closed(1)))
		current := next(old, pool(2, 1, c.closed(2)))
		c.apply(current)
		wantCode(c, c.Driver.Apply(c.Context(), old), sdk.CodeConflict, "Apply of generation %d over %d",
			old.Generation, current.Generation)
		c.inEffect(current)
	}},
	{"apply/same-generation", "I7: Apply of the same generation is a no-op", func(c *trafficRun) {
		r := next(c.route(), pool(1, 1, c.closed(1)))
		c.apply(r)
		c.apply(r)
		other := r
		other.Pools = []sdk.Pool{pool(2, 1, c.closed(2))}
		if err := c.Driver.Apply(c.Context(), other); err != nil {
			c.Errorf("Apply of the same generation: %v", err)
		}
		c.inEffect(r)
	}},
	{"apply/independent", "routes are independent of each other", func(c *trafficRun) {
		one, two := next(c.route(), pool(1, 1, c.closed(1))), next(c.route(), pool(7, 1, c.closed(2)))
		two.ID = one.ID + "0"
		c.apply(one)
		c.apply(two)
		c.atEnd(func() { c.remove(two, two.Generation+1) })
		c.remove(one, one.Generation+1)
		if !slices.Contains(c.list(), two.ID) {
			c.Fatalf("Remove of %s has also removed a route whose id only begins with that", one.ID)
		}
		c.inEffect(two)
	}},
	{"apply/concurrent-routes", "concurrent calls for twelve routes lose none, and List has all", checkManyRoutes},
	{"apply/many-endpoints", "a route may have 5,000 endpoints", func(c *trafficRun) {
		big := sdk.Pool{Revision: 1, Weight: 1}
		for n := range 5000 {
			big.Endpoints = append(big.Endpoints, sdk.Endpoint{
				ID: fmt.Sprintf("conformance-with-a-long-name-%05d", n), Address: fmt.Sprintf("127.1.%d.%d:65535", n/250, n%250+1),
			})
			if c.isRemote() {
				big.Endpoints[n].Address = c.closed(60000 + n)
			}
		}
		r := next(c.route(), big)
		c.apply(r)
		c.inEffect(r)
	}},
	{"observe/unknown-route", "Observe of an unknown route is NotFound", func(c *trafficRun) {
		_, err := c.Driver.Observe(c.Context(), newID("unknown"))
		wantCode(c, err, sdk.CodeNotFound, "Observe of an unknown route")
	}},
	{"apply/unknown-attribute", "Apply refuses unknown attributes at their path and leaves nothing", func(c *trafficRun) {
		r := next(c.route(), pool(1, 1, c.closed(1)))
		r.Config = withAttribute(c, r.Config, "no_such_attribute", `1`)
		wantInvalid(c, c.Driver.Apply(c.Context(), r), "no_such_attribute")
		_, err := c.Driver.Observe(c.Context(), r.ID)
		wantCode(c, err, sdk.CodeNotFound, "Observe after the refused Apply")
	}},
}

func checkManyRoutes(c *trafficRun) {
	routes := make([]sdk.Route, 12) // many APIs return ten items on a page
	for n := range routes {
		routes[n] = next(c.route(), pool(1, 1, c.closed(1)))
	}
	errs := make([]error, len(routes))
	var group sync.WaitGroup
	for n, r := range routes {
		group.Go(func() { errs[n] = c.Driver.Apply(c.Context(), r) })
	}
	group.Wait()

	for n, r := range routes {
		if sdk.CodeOf(errs[n]) == sdk.CodeUnavailable {
			c.apply(r) // as the daemon would
		} else if errs[n] != nil {
			c.Fatalf("Apply beside calls for other routes: %v", errs[n])
		}
	}

	listed := c.list()
	for _, r := range routes {
		if _, err := c.Driver.Observe(c.Context(), r.ID); err != nil {
			c.Fatalf("concurrent calls of Apply have overwritten each other: Observe: %v", err)
		}
		if !slices.Contains(listed, r.ID) {
			c.Fatalf("List has %d of %d routes: it may read only the first page", len(listed), len(routes))
		}
	}
}
