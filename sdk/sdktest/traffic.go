package sdktest

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/instarhq/instar/sdk"
)

// TrafficFixture has a configured traffic driver.
type TrafficFixture struct {
	Driver    sdk.Traffic
	Configure sdk.ConfigureRequest // the request that Driver was configured with

	// The other fields are optional. A check that needs a missing one is skipped.

	Harness
	Config json.RawMessage // of the workload schema, for every route
	// requests to a route's Listen reach its endpoints, for the protocols that the driver declares
	DataPlane bool
	// For a data plane on another host, ListenIP is its address for routes, which get ports from 10000 to 19999.
	// EndpointIP is the address at which it reaches this machine. Both default to 127.0.0.1.
	ListenIP, EndpointIP string

	// Reopen ends the driver's process and returns a new, configured driver with the same state directory. Unconfigured
	// does the same without Configure. Crash does the same while calls are running; those return an error.
	Reopen, Unconfigured, Crash func(T) sdk.Traffic
}

// Traffic runs the conformance suite of traffic drivers. open returns a new fixture for each check.
func Traffic[R interface {
	T
	Runner[R]
}](t R, open func(T) TrafficFixture) {
	t.Helper()
	run(t, TrafficChecks(open))
}

// TrafficChecks returns the checks of the suite, in order.
func TrafficChecks(open func(T) TrafficFixture) []Check {
	checks := commonChecks(sdk.KindTraffic, func(t T) commonFixture {
		f := open(t)
		common := commonFixture{Harness: &f.Harness, driver: f.Driver, request: f.Configure}
		if f.Unconfigured != nil {
			common.unconfigured = func(t T) sdk.Driver { return f.Unconfigured(t) }
		}
		return common
	})
	for _, group := range [][]trafficCheck{
		trafficState, trafficMemory, trafficInterrupted, trafficRequests, trafficStreams, trafficRemoval, trafficCounts,
		trafficOutcomes, trafficRemote, trafficHold, trafficSticky, trafficGuards, trafficFilters, trafficLimits,
		trafficBackend, trafficShared, trafficTLS, trafficDrains, trafficDelivery,
	} {
		for _, c := range group {
			checks = append(checks, Check{c.name, c.promise, func(t T) {
				r := &trafficRun{T: t, TrafficFixture: open(t)}
				defer r.tidyUp()
				c.run(r)
			}})
		}
	}
	return checks
}

type trafficCheck struct {
	name    string
	promise string
	run     func(*trafficRun)
}

// trafficRun is one running check.
type trafficRun struct {
	T
	TrafficFixture
	ending
}

func (c *trafficRun) has(capability sdk.Capability) bool {
	c.Helper()
	return slices.Contains(describe(c.Context(), c, c.Driver).Capabilities, capability)
}

// needsFeature skips the check if the target reports an attribute such as sdk.UnsupportedCounts.
func (c *trafficRun) needsFeature(unsupported string) {
	c.Helper()
	if why := c.attributes(c, c.Driver)[unsupported]; why != "" {
		c.Skipf("not run: the target reports %s: %s", unsupported, why)
	}
}

func (c *trafficRun) list() []string {
	c.Helper()
	ids, err := c.Driver.List(c.Context())
	if err != nil {
		c.Fatalf("List: %v", err)
	}
	return ids
}

// route returns a new HTTP route without pools. It is removed after the check.
func (c *trafficRun) route() sdk.Route {
	c.Helper()
	r := sdk.Route{
		ID: newID("conformance"), Generation: 1, Listen: c.freeListen(), Protocol: sdk.ProtocolHTTP,
		Drain: time.Second, Config: c.Config,
	}
	c.atEnd(func() {
		ctx, cancel := context.WithTimeout(context.Background(), c.patience())
		defer cancel()
		if err := c.Driver.Remove(ctx, r.ID, 1<<40, 0); err != nil {
			c.Errorf("Remove %s after the check: %v", r.ID, err)
		}
	})
	return r
}

// next returns the route with the next generation and other pools.
func next(r sdk.Route, pools ...sdk.Pool) sdk.Route {
	r.Generation++
	r.Pools = pools
	return r
}

// pool returns a pool with one endpoint for each address.
func pool(revision, weight int, addresses ...string) sdk.Pool {
	p := sdk.Pool{Revision: revision, Weight: weight}
	for _, a := range addresses {
		p.Endpoints = append(p.Endpoints, sdk.Endpoint{ID: "i-" + a, Address: a})
	}
	return p
}

func (c *trafficRun) apply(r sdk.Route) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), c.patience())
	defer cancel()
	if err := c.Driver.Apply(ctx, r); err != nil {
		c.Fatalf("Apply %s generation %d: %v", r.ID, r.Generation, err)
	}
}

func (c *trafficRun) observe(id string) sdk.Observation {
	c.Helper()
	o, err := c.Driver.Observe(c.Context(), id)
	if err != nil {
		c.Fatalf("Observe %s: %v", id, err)
	}
	return o
}

// inEffect checks that the data plane has exactly this route.
func (c *trafficRun) inEffect(r sdk.Route) {
	c.Helper()
	o := c.observe(r.ID)
	if o.Route != r.ID || o.Generation != r.Generation || !o.Listening {
		c.Errorf("Observe returns route %q, generation %d, listening %v; want %q, %d, true",
			o.Route, o.Generation, o.Listening, r.ID, r.Generation)
	}
	got, want := shapeOf(o), shapeOfRoute(r)
	if !slices.Equal(got, want) {
		c.Errorf("Observe returns endpoints %v, want %v", clipped(got), clipped(want))
	}
}

// shape is an endpoint with everything that Apply sets, as a comparable value.
type shape struct {
	revision, weight int
	preview          bool
	id, address      string
}

func shapeOf(o sdk.Observation) []shape {
	var out []shape
	for _, p := range o.Pools {
		for _, e := range p.Endpoints {
			out = append(out, shape{p.Revision, p.Weight, p.Preview, e.ID, e.Address})
		}
	}
	return sortedShapes(out)
}

func shapeOfRoute(r sdk.Route) []shape {
	var out []shape
	for _, p := range r.Pools {
		for _, e := range p.Endpoints {
			out = append(out, shape{p.Revision, p.Weight, p.Preview, e.ID, e.Address})
		}
	}
	return sortedShapes(out)
}

func sortedShapes(list []shape) []shape {
	slices.SortFunc(list, func(a, b shape) int {
		return cmp.Or(cmp.Compare(a.revision, b.revision), cmp.Compare(a.id, b.id))
	})
	return list
}

func clipped(list []shape) []shape { return list[:min(len(list), 6)] }
