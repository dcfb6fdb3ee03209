package collect

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

const (
	// passTime is the timeout for reading all routes. A longer pass would leave gaps.
	passTime = measure.Step * 4 / 5
	// observers is the maximum number of concurrent calls for the routes of a target.
	observers = 2
)

// routeKey identifies a route at a target of this node, by its id in the data plane.
type routeKey struct{ driver, target, route string }

// counterKey identifies an endpoint of such a route. If the address of an instance changes, data planes treat it as
// another endpoint.
type counterKey struct {
	routeKey
	instance, address string
}

// counter has the counters of an endpoint in a data plane.
type counter struct {
	requests, errors uint64
	inFlight         int
	latency          sdk.Latency
	at               time.Time // monotonic
}

// pass reads every route of every traffic target once, and stores the traffic to instances since the last pass.
func (c *Collector) pass(ctx context.Context, at time.Time) {
	ctx, cancel := context.WithTimeout(ctx, passTime)
	defer cancel()
	view := c.cfg.State.View()
	read := map[routeKey]map[counterKey]counter{} // without routes that could not be read
	var mu sync.Mutex
	var group sync.WaitGroup
	carried := map[routeKey]bool{}
	for _, t := range c.cfg.Drivers.Targets() {
		if !t.CarriesRoutes() || !c.isOurs(view, &t) {
			// requests through a relay were already counted at the sending node
			continue
		}
		routes := make(chan routeKey, observers)
		for range observers {
			group.Go(func() {
				for key := range routes {
					if seen, ok := c.observe(ctx, key); ok {
						mu.Lock()
						read[key] = seen
						mu.Unlock()
					}
				}
			})
		}
		for _, route := range state.Routes.All(view) {
			if !route.IsChallenge() && route.Spec.IsCarriedBy(t.Driver, t.Name) {
				key := routeKey{t.Driver, t.Name, route.DataPlaneID()}
				carried[key] = true
				routes <- key
			}
		}
		close(routes)
	}
	group.Wait()
	if ctx.Err() == nil || len(read) > 0 || len(carried) > 0 {
		c.noteTraffic(view, measure.Nearest(at), carried, read)
	}
}

// observe reads the counters of a route; false if they are unknown now.
func (c *Collector) observe(ctx context.Context, key routeKey) (map[counterKey]counter, bool) {
	driver, err := c.cfg.Drivers.Traffic(key.driver, key.target)
	if err != nil {
		return nil, false
	}
	seen, err := driver.Observe(ctx, key.route)
	if sdk.CodeOf(err) == sdk.CodeNotFound {
		return nil, true
	}
	if err != nil {
		return nil, false
	}
	now := time.Now()
	counters := map[counterKey]counter{}
	add := func(endpoints []sdk.EndpointObservation) {
		for i := range endpoints {
			e := &endpoints[i]
			at := counterKey{key, e.ID, e.Address}
			sum := counters[at] // an endpoint can be in one pool and drain from another
			counters[at] = counter{
				sum.requests + e.Requests, sum.errors + e.Errors, sum.inFlight + e.InFlight, slower(sum.latency, e.Latency), now,
			}
		}
	}
	for i := range seen.Pools {
		add(seen.Pools[i].Endpoints)
	}
	add(seen.Draining)
	return counters, true
}

func slower(a, b sdk.Latency) sdk.Latency {
	if b.Count > 0 && (a.Count == 0 || b.P99 > a.P99) {
		return b
	}
	return a
}

// noteTraffic stores the result of a pass in the history.
func (c *Collector) noteTraffic(
	view *state.View, index int64, carried map[routeKey]bool, read map[routeKey]map[counterKey]counter,
) {
	next := make(map[counterKey]counter, len(c.counters))
	sent := map[string]measure.Traffic{}
	for _, counters := range read {
		for key, now := range counters {
			next[key] = now
			before, known := c.counters[key]
			add(sent, key.instance, between(before, now, known))
		}
	}
	for key, before := range c.counters {
		if _, ok := read[key.routeKey]; ok || !carried[key.routeKey] {
			continue
		}
		next[key] = before // whether the endpoint gets requests is unknown
		unknown := float32(math.NaN())
		add(sent, key.instance, measure.Traffic{Requests: unknown, Errors: unknown, InFlight: unknown, Latency: unknown})
	}
	c.counters = next
	rows := make(map[measure.About]measure.Traffic, len(sent))
	for id, row := range sent {
		if what, ok := about(view, id); ok {
			rows[what] = row
		}
	}
	c.history.PutTraffic(index, rows)
}

// between returns the traffic of an endpoint between two passes. After a reset, and for a new endpoint, it is unknown,
// because the counters may include earlier traffic.
func between(before, now counter, known bool) measure.Traffic {
	out := measure.Traffic{
		Requests: float32(math.NaN()), Errors: float32(math.NaN()), InFlight: float32(now.inFlight),
		Latency: float32(math.NaN()),
	}
	if now.latency.Count > 0 {
		out.Latency = float32(now.latency.P99.Seconds())
	}
	passed := now.at.Sub(before.at).Seconds()
	if !known || now.requests < before.requests || now.errors < before.errors || passed <= 0 ||
		passed > bridged.Seconds() {
		return out
	}
	out.Requests = float32(float64(now.requests-before.requests) / passed)
	out.Errors = float32(float64(now.errors-before.errors) / passed)
	return out
}

// add adds the traffic of an instance through several routes. The sum is unknown if a part is unknown.
func add(sent map[string]measure.Traffic, instance string, row measure.Traffic) {
	sum, ok := sent[instance]
	if !ok {
		sent[instance] = row
		return
	}
	latency := sum.Latency
	if isLess := latency < row.Latency; isLess || math.IsNaN(float64(latency)) {
		latency = row.Latency
	}
	sent[instance] = measure.Traffic{
		Requests: sum.Requests + row.Requests, Errors: sum.Errors + row.Errors, InFlight: sum.InFlight + row.InFlight,
		Latency: latency,
	}
}
