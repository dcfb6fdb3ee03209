package sdktest

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk"
)

var trafficLimits = []trafficCheck{
	{
		"apply/schema", "Apply refuses a configuration that the workload schema does not allow, and leaves nothing",
		func(c *trafficRun) {
			r := next(c.route(), pool(1, 1, c.closed(1)))
			schema := describe(c.Context(), c, c.Driver).Workload
			checkRefusals(c, refusals(c, schema, c.Config), func(config json.RawMessage) error {
				refused := r
				refused.Config = config
				return c.Driver.Apply(c.Context(), refused)
			})
			c.absent(r)
			c.apply(r)
			c.inEffect(r)
		},
	},
	{
		"apply/invalid", "Apply refuses an invalid route with InvalidConfig at an attribute, and keeps the previous state",
		func(c *trafficRun) {
			r := next(c.route(), pool(1, 1, c.closed(1)))
			for what, spoil := range invalidRoutes {
				c.refuses(r, what, spoil)
			}
			c.absent(r)
			c.apply(r)
			for what, spoil := range invalidRoutes {
				c.refuses(next(r, r.Pools...), what, spoil)
			}
			c.inEffect(r)
		},
	},
	{"secrets/workload", "an error or log line of Apply never repeats a sensitive value", func(c *trafficRun) {
		secret := newID("s3cret")
		r := next(c.route(), pool(1, 1, c.closed(1)))
		tried := checkSecrets(c, describe(c.Context(), c, c.Driver).Workload, c.Config, secret,
			func(config json.RawMessage) error {
				refused := r
				refused.Config = config
				return c.Driver.Apply(c.Context(), refused)
			})
		if tried == 0 {
			c.Skipf("not run: no attribute of the workload's schema is sensitive")
		}
		c.wantNotLogged(c, secret)
	}},
	{"limits/ids", "any id is accepted unchanged, or refused with InvalidConfig, leaving nothing", func(c *trafficRun) {
		for _, id := range []string{
			".", "../outside", "a/b", `a\b`, "-rf", " ", "a\nb", "żółw", "UP/" + newID(""), "${instance.id}",
			strings.Repeat("x", 1000),
			newID("conformance-with-a-long-name-" + strings.Repeat("x", 20)),
		} {
			r := next(c.route(), pool(1, 1, c.closed(1)))
			r.ID, r.Pools[0].Endpoints[0].ID = id, id
			err := within(c, c.patience(), "Apply with id "+clip(id),
				func(ctx context.Context) error { return c.Driver.Apply(ctx, r) })
			if err != nil {
				wantCode(c, err, sdk.CodeInvalidConfig, "Apply with id %s", clip(id))
				c.absent(r)
				continue
			}
			c.inEffect(r)
			c.remove(r, r.Generation+1)
			c.absent(r)
		}
	}},
	{
		"limits/empty", "empty arguments are refused or have no effect; they do not cause an internal error",
		func(c *trafficRun) {
			calls := map[string]func(context.Context) error{
				"Apply":   func(ctx context.Context) error { return c.Driver.Apply(ctx, sdk.Route{}) },
				"Observe": func(ctx context.Context) error { _, err := c.Driver.Observe(ctx, ""); return err },
				"Remove":  func(ctx context.Context) error { return c.Driver.Remove(ctx, "", 0, 0) },
			}
			for what, call := range calls {
				err := within(c, c.patience(), what, recoverPanic(call))
				allowed := []sdk.Code{sdk.CodeInvalidConfig, sdk.CodeNotFound}
				if what == "Remove" {
					allowed = append(allowed, "")
				}
				if !slices.Contains(allowed, sdk.CodeOf(err)) {
					c.Errorf("%s with empty arguments: %v (code %q), want one of the codes %q", what, err, sdk.CodeOf(err), allowed)
				}
			}
		},
	},
	{
		"leaks/process", "removed routes leave no open files, child processes or threads in the driver's process",
		func(c *trafficRun) {
			if c.Footprint == nil {
				c.Skipf("not run: the fixture has no Footprint")
			}
			c.applyAndRemove(3)
			before := c.Footprint(c)
			c.applyAndRemove(8)
			eventually(c, c.patience(), "the driver's process has as many files, children and threads as before", func() bool {
				return c.Footprint(c) <= before+4 // the runtime may start a few threads
			})
		},
	},
	{"leaks/state-directory", "a removed route leaves at most its generation in the state directory", func(c *trafficRun) {
		if c.Configure.StateDir == "" {
			c.Skipf("not run: the fixture has no state directory")
		}
		rounds := c.rounds()
		c.applyAndRemove(1)
		before := countFiles(c, c.Configure.StateDir)
		c.applyAndRemove(rounds)
		eventually(c, c.patience(), "the state directory has not grown by more than a file for each route", func() bool {
			return countFiles(c, c.Configure.StateDir) <= before+rounds
		})
	}},
}

// Endpoints of routes that are refused for another reason.
const (
	blue  = "127.0.0.1:1"
	green = "127.0.0.1:2"
)

// invalidRoutes are changes that make a route invalid.
var invalidRoutes = map[string]func(*sdk.Route){
	"without an id":                  func(r *sdk.Route) { r.ID = "" },
	"of generation 0":                func(r *sdk.Route) { r.Generation = 0 },
	"without a listen address":       func(r *sdk.Route) { r.Listen = "" },
	"with an invalid listen address": func(r *sdk.Route) { r.Listen = "127.0.0.1:99999" },
	"of an unknown protocol":         func(r *sdk.Route) { r.Protocol = "gopher" },
	"with an invalid path":           func(r *sdk.Route) { r.Path = "no-slash" },
	"of revision 0":                  func(r *sdk.Route) { r.Pools = []sdk.Pool{pool(0, 1, blue)} },
	"with a negative weight":         func(r *sdk.Route) { r.Pools = []sdk.Pool{pool(1, -1, blue)} },
	"with a revision twice":          func(r *sdk.Route) { r.Pools = []sdk.Pool{pool(1, 1, blue), pool(1, 1, green)} },
	"with an endpoint twice":         func(r *sdk.Route) { r.Pools = []sdk.Pool{pool(1, 1, blue, blue)} },
	"with an endpoint without id": func(r *sdk.Route) {
		r.Pools = []sdk.Pool{{Revision: 1, Weight: 1, Endpoints: []sdk.Endpoint{{Address: blue}}}}
	},
	"with an invalid endpoint address": func(r *sdk.Route) { r.Pools = []sdk.Pool{pool(1, 1, "nowhere")} },
}

func (c *trafficRun) refuses(r sdk.Route, what string, spoil func(*sdk.Route)) {
	c.Helper()
	spoil(&r)
	err := c.Driver.Apply(c.Context(), r)
	var e *sdk.Error
	if !errors.As(err, &e) || e.Code != sdk.CodeInvalidConfig || e.Attribute == "" {
		c.Errorf("Apply of a route %s: %v (code %q), want code %q at an attribute",
			what, err, sdk.CodeOf(err), sdk.CodeInvalidConfig)
	}
}

// applyAndRemove applies and removes routes, one after another.
func (c *trafficRun) applyAndRemove(times int) {
	c.Helper()
	for range times {
		r := next(c.route(), pool(1, 1, c.closed(1)))
		c.apply(r)
		r = next(r, pool(2, 1, c.closed(2)))
		c.apply(r)
		if err := c.Driver.Remove(c.Context(), r.ID, r.Generation+1, time.Millisecond); err != nil {
			c.Fatalf("Remove: %v", err)
		}
	}
}

// wantListed checks that List has a route.
func (c *trafficRun) wantListed(id string) {
	c.Helper()
	list, err := c.Driver.List(c.Context())
	if err != nil || !slices.Contains(list, id) {
		c.Errorf("List returns %q, %v; want %s in it", list, err, id)
	}
}
