package collect

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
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

// carriedRoute is a route that must be read.
type carriedRoute struct {
	key    routeKey
	isHTTP bool
}

// counterKey identifies an endpoint of such a route. If the address of an instance changes, data planes treat it as
// another endpoint.
type counterKey struct {
	routeKey
	instance, address string
}

// counter has the counters of an endpoint in a data plane. That without an instance has the unserved requests of the
// route.
type counter struct {
	instance, address string
	requests, errors  uint64
	inFlight          int
	latency           sdk.Latency
	at                time.Time // monotonic
}

// pass reads every route of every traffic target once, and stores the traffic to instances since the last pass.
func (c *Collector) pass(ctx context.Context, at time.Time) {
	ctx, cancel := context.WithTimeout(ctx, passTime)
	defer cancel()
	view := c.cfg.State.View()
	read := map[routeKey][]counter{} // without routes that could not be read
	var mu sync.Mutex
	var group sync.WaitGroup
	carried := map[routeKey]string{} // their services
	for _, t := range c.cfg.Drivers.Targets() {
		if !t.CarriesRoutes() || !c.isOurs(view, &t) {
			// requests through a relay were already counted at the sending node
			continue
		}
		routes := make(chan carriedRoute, observers)
		for range observers {
			group.Go(func() {
				for route := range routes {
					if seen, ok := c.observe(ctx, route.key, route.isHTTP); ok {
						mu.Lock()
						read[route.key] = seen
						mu.Unlock()
					}
				}
			})
		}
		for _, route := range state.Routes.All(view) {
			if !route.IsChallenge() && route.Spec.IsCarriedBy(t.Driver, t.Name) {
				key := routeKey{t.Driver, t.Name, route.DataPlaneID()}
				carried[key] = route.Service
				routes <- carriedRoute{key, route.Spec.Protocol == core.ProtocolHTTP}
			}
		}
		close(routes)
	}
	group.Wait()
	if ctx.Err() == nil || len(read) > 0 || len(carried) > 0 {
		c.noteTraffic(view, measure.Nearest(at), carried, read)
	}
}

// observe reads the counters of a route, sorted by endpoint; false if they are unknown now.
func (c *Collector) observe(ctx context.Context, key routeKey, isHTTP bool) ([]counter, bool) {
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
	now, endpoints := time.Now(), slices.Clip(seen.Draining)
	for i := range seen.Pools {
		endpoints = append(endpoints, seen.Pools[i].Endpoints...)
	}
	counters := make([]counter, len(endpoints)+1)
	counters[len(endpoints)] = counter{requests: seen.Unserved, errors: seen.Unserved, at: now}
	for i := range endpoints {
		e := &endpoints[i]
		counters[i] = counter{e.ID, e.Address, e.Requests, e.Errors, e.InFlight, e.Latency, now}

		// Failures end at once, and WebSockets late. So the share of errors among the ended requests would be too large.
		if o := e.Outcomes; o != nil && isHTTP {
			counters[i].requests, counters[i].errors = o.Served+o.Declined+o.Failed, o.Failed
		}
	}
	slices.SortFunc(counters, byEndpoint)
	sums := counters[:0]
	for _, next := range counters {
		if len(sums) == 0 || byEndpoint(sums[len(sums)-1], next) != 0 {
			sums = append(sums, next)
			continue
		}
		sum := &sums[len(sums)-1] // an endpoint can be in one pool and drain from another
		sum.requests, sum.errors = sum.requests+next.requests, sum.errors+next.errors
		sum.inFlight, sum.latency = sum.inFlight+next.inFlight, slower(sum.latency, next.latency)
	}
	return sums, true
}

func byEndpoint(a, b counter) int {
	return cmp.Or(strings.Compare(a.instance, b.instance), strings.Compare(a.address, b.address))
}

func slower(a, b sdk.Latency) sdk.Latency {
	if b.Count > 0 && (a.Count == 0 || b.P99 > a.P99) {
		return b
	}
	return a
}

// noteTraffic stores the result of a pass in the history.
func (c *Collector) noteTraffic(
	view *state.View, index int64, carried map[routeKey]string, read map[routeKey][]counter,
) {
	size := 0
	for _, counters := range read {
		size += len(counters)
	}
	sent := make(map[string]measure.Traffic, size)
	unserved := map[string]measure.Traffic{} // by service
	for key, counters := range read {
		earlier := c.counters[key]
		for _, now := range counters {
			var before counter
			i, known := slices.BinarySearchFunc(earlier, now, byEndpoint)
			if known {
				before = earlier[i]
			}
			if row := between(before, now, known); now.instance != "" {
				add(sent, now.instance, row)
			} else if !math.IsNaN(float64(row.Requests)) {
				add(unserved, carried[key], row)
			}
		}
	}
	unknown := float32(math.NaN())
	for key, earlier := range c.counters {
		if _, ok := read[key]; ok || carried[key] == "" {
			continue
		}
		read[key] = earlier // whether the endpoints get requests is unknown
		for i := range earlier {
			add(sent, earlier[i].instance,
				measure.Traffic{Requests: unknown, Errors: unknown, InFlight: unknown, Latency: unknown})
		}
	}
	c.counters = read
	c.history.PutTraffic(index, func(yield func(measure.About, measure.Traffic) bool) {
		for service, row := range unserved {
			if !yield(measure.About{Service: service}, row) {
				return
			}
		}
		for _, counters := range read { // in this order, lookups in the state are close to each other
			for i := range counters {
				id := counters[i].instance
				if what, ok := about(view, id); ok && !yield(what, sent[id]) {
					return
				}
			}
		}
	})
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
