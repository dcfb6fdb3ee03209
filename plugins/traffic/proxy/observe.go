package proxy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk"
)

// Observe implements sdk.Traffic. It includes requests that previous processes still have in flight.
func (d *Driver) Observe(_ context.Context, id string) (sdk.Observation, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	o, ok, err := d.observeAll(id)
	if err != nil {
		return sdk.Observation{}, err
	}
	if !ok {
		return o, sdk.NotFound("no route named %q", id)
	}
	slices.SortFunc(o.Draining, func(a, b sdk.EndpointObservation) int { return cmp.Compare(a.ID, b.ID) })
	return o, nil
}

// observeAll reads one route from this process and the previous ones. It fails if one of them does not answer, because
// that one may have requests in flight (I5).
func (d *Driver) observeAll(id string) (sdk.Observation, bool, error) {
	o, ok := d.observe(id)
	if d.predecessor != nil {
		earlier, found, err := d.predecessor.observe(id)
		if err != nil {
			return o, false, err
		}
		if found {
			o = merge(o, earlier)
			ok = ok || len(o.Draining) > 0
		}
	}
	if have, exists := d.state.Routes[id]; exists {
		o.Generation = have.Generation // draining endpoints may have a higher generation, of another cluster
	}
	return o, ok, nil
}

// observe reads one route of this process; ok is false if it is unknown here.
func (d *Driver) observe(id string) (o sdk.Observation, ok bool) {
	d.ways.Refresh(id)
	now := time.Now()
	o = sdk.Observation{Route: id}
	if r := d.routes[id]; r != nil {
		o, ok = r.Observe(now), true
		p := d.listeners[d.state.Routes[id].Listen]
		o.Listening = p != nil && p.listener != nil && !d.superseded && !d.closed
	}
	for _, r := range d.removed[id] {
		if gone := r.Observe(now); len(gone.Draining) > 0 {
			o.Draining, ok = append(o.Draining, gone.Draining...), true
			o.Generation = max(o.Generation, gone.Generation, d.state.Removed[id])
		}
	}
	return o, ok
}

// merge adds the observation of a previous process to o. Figures of an endpoint that is part of the route are added to
// it in its pool. An endpoint that drains in both processes is listed once.
func merge(o, earlier sdk.Observation) sdk.Observation {
	type key struct{ id, address string }
	at := make(map[key]*sdk.EndpointObservation)
	for i := range o.Pools {
		for j := range o.Pools[i].Endpoints {
			e := &o.Pools[i].Endpoints[j]
			at[key{e.ID, e.Address}] = e
		}
	}
	var draining []*sdk.EndpointObservation
	add := func(e sdk.EndpointObservation) {
		if have := at[key{e.ID, e.Address}]; have != nil {
			have.InFlight += e.InFlight
			have.Requests += e.Requests
			have.Errors += e.Errors
			have.Outcomes = plus(have.Outcomes, outcomesOf(&e))
			if have.Latency.Count == 0 {
				have.Latency = e.Latency
			}
			return
		}
		if e.InFlight > 0 {
			e.State = sdk.EndpointDraining
			draining = append(draining, &e)
			at[key{e.ID, e.Address}] = &e
		}
	}
	for _, e := range slices.Concat(o.Draining, endpointsOf(earlier), earlier.Draining) {
		add(e)
	}
	o.Draining = nil
	for _, e := range draining {
		o.Draining = append(o.Draining, *e)
	}
	o.Held += earlier.Held
	o.Unserved += earlier.Unserved
	o.Outcomes = plus(o.Outcomes, cmp.Or(earlier.Outcomes, &sdk.Outcomes{Failed: earlier.Unserved}))
	o.Generation = max(o.Generation, earlier.Generation)
	return o
}

// outcomesOf returns the outcomes at an endpoint. A process of version 1.0.0 has counted only the ended requests.
func outcomesOf(e *sdk.EndpointObservation) *sdk.Outcomes {
	return cmp.Or(e.Outcomes, &sdk.Outcomes{Served: e.Requests - e.Errors, Failed: e.Errors})
}

// plus returns the sum of two counts, of which the first may be nil.
func plus(a, b *sdk.Outcomes) *sdk.Outcomes {
	sum := cmp.Or(a, &sdk.Outcomes{}).Plus(*b)
	return &sum
}

func endpointsOf(o sdk.Observation) (all []sdk.EndpointObservation) {
	for _, p := range o.Pools {
		all = append(all, p.Endpoints...)
	}
	return all
}

var _ sdk.LatencyCounter = (*Driver)(nil)

// CountLatencies implements sdk.LatencyCounter. It does not include requests of previous processes.
func (d *Driver) CountLatencies(_ context.Context, id string) ([]sdk.EndpointLatencies, error) {
	d.mu.Lock()
	r := d.routes[id]
	d.mu.Unlock()
	if r == nil {
		return nil, sdk.NotFound("no route named %q", id)
	}
	return r.CountLatencies(), nil
}

// Probe implements sdk.Driver.
func (d *Driver) Probe(ctx context.Context, report func(sdk.Health) error) error {
	return d.probes.Probe(ctx, 0, func(context.Context) sdk.Health { return d.health() }, report)
}

func (d *Driver) health() sdk.Health {
	d.mu.Lock()
	defer d.mu.Unlock()
	h := sdk.Health{Healthy: true, Attributes: map[string]string{
		"version": Version, "listeners": strconv.Itoa(len(d.listeners)), "routes": strconv.Itoa(len(d.routes)),
	}}
	if err := d.checkUsable(); err != nil {
		h.Healthy, h.Reason = false, err.Error()
		return h
	}
	var reasons []string
	for address, p := range d.listeners {
		if p.err != nil {
			reasons = append(reasons, fmt.Sprintf("listener %s: %v", address, p.err))
		}
	}
	if err := d.names.Err(); err != nil {
		reasons = append(reasons, err.Error())
	}
	slices.Sort(reasons)
	h.Reason = strings.Join(reasons, "; ")
	if h.Reason != "" {
		h.Healthy = false
	}
	return h
}
