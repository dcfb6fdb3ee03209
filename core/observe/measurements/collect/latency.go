package collect

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// latencies are the answers that a data plane had counted of an endpoint.
type latencies struct {
	counts map[time.Duration]uint64
	at     time.Time // monotonic
}

// passLatencies reads the latencies of all routes whose service compares revisions now. Few services do that at a time,
// so the others cost nothing.
func (c *Collector) passLatencies(ctx context.Context, at time.Time) {
	ctx, cancel := context.WithTimeout(ctx, passTime)
	defer cancel()
	view := c.cfg.State.View()
	next, compared := map[counterKey]latencies{}, map[string]bool{}
	sent := map[string]map[int]*measure.Histogram{}
	targets := c.cfg.Drivers.Targets()
	for _, route := range state.Routes.All(view) {
		is, known := compared[route.Service]
		if !known {
			is = isCompared(view, route.Service)
			compared[route.Service] = is
		}
		if !is {
			continue
		}
		for _, t := range targets {
			if t.Kind == core.DriverTraffic && route.Spec.IsCarriedBy(t.Driver, t.Name) && c.isOurs(view, &t) {
				c.countLatencies(ctx, view, routeKey{t.Driver, t.Name, route.DataPlaneID()}, next, sent)
			}
		}
	}
	c.latencies = next
	for service, revisions := range sent {
		for revision, h := range revisions {
			c.history.PutLatencies(measure.Nearest(at), service, revision, h)
		}
	}
}

// isCompared reports whether a service has a rollout in progress with an analysis, or its active revision declares one:
// the bake of the next rollout is compared with the time before its switch.
func isCompared(view *state.View, service string) bool {
	svc, exists := state.Services.Get(view, service)
	if !exists {
		return false
	}
	r, exists := state.Rollouts.Get(view, core.RolloutID(service, svc.Rollouts))
	if exists && !r.Phase.Done() && slices.ContainsFunc(r.Steps, func(s core.Step) bool { return s.Analysis != nil }) {
		return true
	}
	active, exists := state.Revisions.Get(view, core.RevisionID(service, svc.Active))
	return exists && active.Spec.Rollout.Analysis != nil
}

// countLatencies adds what was answered through a route since the last pass.
func (c *Collector) countLatencies(
	ctx context.Context, view *state.View, key routeKey, next map[counterKey]latencies,
	sent map[string]map[int]*measure.Histogram,
) {
	driver, err := c.cfg.Drivers.Traffic(key.driver, key.target)
	if err != nil {
		return
	}
	counter, ok := driver.(sdk.LatencyCounter)
	if !ok {
		return
	}
	endpoints, err := counter.CountLatencies(ctx, key.route)
	if err != nil {
		return // the analysis sees that there are no measurements
	}
	whole := counterKey{routeKey: key} // when the route was read; an endpoint that it lacked had no answers then
	earlier := c.latencies[whole]
	next[whole] = latencies{at: time.Now()}
	for i := range endpoints {
		e := &endpoints[i]
		at := counterKey{key, e.ID, e.Address}
		now := latencies{counts: make(map[time.Duration]uint64, len(e.Counts)), at: next[whole].at}
		for _, count := range e.Counts {
			now.counts[count.UpTo] = count.Requests
		}
		next[at] = now
		what, exists := about(view, e.ID)
		before, known := c.latencies[at]
		if !known {
			before = earlier
		}
		if passed := now.at.Sub(before.at).Seconds(); exists && passed > 0 && passed <= bridged.Seconds() {
			if sent[what.Service] == nil {
				sent[what.Service] = map[int]*measure.Histogram{}
			}
			if sent[what.Service][what.Revision] == nil {
				sent[what.Service][what.Revision] = &measure.Histogram{}
			}
			for upTo, n := range now.counts {
				if had := before.counts[upTo]; had <= n {
					n -= had // else the count has started again
				}
				sent[what.Service][what.Revision].Add(upTo, float64(n)/passed)
			}
		}
	}
}
