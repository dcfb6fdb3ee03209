package haproxy

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
	"github.com/instarhq/instar/sdk"
)

// Observe implements sdk.Traffic. All values are read from HAProxy; only the names come from the state.
//
// A change is saved a moment before HAProxy gets it, so the values may belong to the previous state. If they match
// neither state, the route is changing and is read again. After several attempts, the map was changed manually, and
// Observe returns what it has read.
func (d *Driver) Observe(ctx context.Context, id string) (sdk.Observation, error) {
	t, err := d.configured()
	if err != nil {
		return sdk.Observation{Route: id}, err
	}
	for round := 1; ; round++ {
		state, before := d.store.state(), d.store.before()
		now, err := d.observeDuringReload(ctx, t, id, state)
		if err != nil || isGenerationOf(state, now) {
			return now, err
		}
		if before.Routes[id] != nil {
			if o, err := d.observe(ctx, t, id, before); err == nil && isGenerationOf(before, o) {
				return o, nil
			}
		}
		if round == maxObserveRounds {
			return now, nil
		}
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
			return now, ctx.Err()
		}
	}
}

// maxObserveRounds is how often Observe reads HAProxy until the result matches a known state.
const maxObserveRounds = 10

// isGenerationOf reports whether an observation has the route's generation of a state.
func isGenerationOf(state layout.State, o sdk.Observation) bool {
	route := state.Routes[o.Route]
	return route == nil || route.Spec.Generation == o.Generation
}

// observeDuringReload is observe, repeated while a reload interrupts it.
func (d *Driver) observeDuringReload(
	ctx context.Context, t *target, id string, state layout.State,
) (o sdk.Observation, err error) {
	err = retryWhileCut(ctx, func() error {
		o, err = d.observe(ctx, t, id, state)
		return err
	})
	return o, err
}

// observe reads a route from HAProxy, with the backends and slots of a state.
func (d *Driver) observe(ctx context.Context, t *target, id string, state layout.State) (sdk.Observation, error) {
	o := sdk.Observation{Route: id}
	var routes []*layout.Route
	for _, r := range state.Gone {
		if r.Spec.ID == id {
			routes = append(routes, r)
		}
	}
	route := state.Routes[id]
	if route == nil && len(routes) == 0 {
		return o, sdk.NotFound("no route named %q", id)
	}
	procs, err := t.master().Processes(ctx)
	if err != nil {
		return o, unavailable(err)
	}
	current, ok := t.master().CurrentWorker(ctx, procs)
	if !ok {
		return o, sdk.Unavailable(time.Second, "HAProxy's master at %s has no worker", t.MasterSocket)
	}
	if route != nil {
		routes = append(routes, route)
	}
	rows, err := t.readServersWhenIdle(ctx, procs, routes)
	if err != nil {
		return o, unavailable(err)
	}
	if route != nil {
		if err := d.observeRoute(ctx, t.planeOf(current), route, rows, &o); err != nil {
			return o, unavailable(err)
		}
	}
	for _, r := range routes {
		d.observeDraining(r, rows, &o)
	}
	if route == nil && len(o.Draining) == 0 {
		return o, sdk.NotFound("no route named %q", id)
	}
	o.Generation = max(o.Generation, state.Removed[id])
	o.Drift = d.edits.drift(id, o.Generation)
	slices.SortFunc(o.Draining, func(a, b sdk.EndpointObservation) int { return cmp.Compare(a.ID, b.ID) })
	return o, nil
}

// readServersWhenIdle reads the servers of routes again, a few times, while any has a session: HAProxy counts a request
// as ended a moment after the client has the whole response, and the client must not find it in flight.
func (t *target) readServersWhenIdle(
	ctx context.Context, procs socket.Processes, routes []*layout.Route,
) (map[int]table, error) {
	for round := 1; ; round++ {
		all, err := t.readServers(ctx, procs, routes)
		if err != nil || round == maxIdleRounds || !hasSessions(all) {
			return all, err
		}
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

const (
	maxIdleRounds = 5
	retryPause    = 3 * time.Millisecond
)

func hasSessions(all map[int]table) bool {
	for _, rows := range all {
		for _, row := range rows {
			if row.Sessions > 0 {
				return true
			}
		}
	}
	return false
}

// readServers reads the servers of routes from all workers, by process id.
func (t *target) readServers(
	ctx context.Context, procs socket.Processes, routes []*layout.Route,
) (map[int]table, error) {
	all := make(map[int]table)
	for _, w := range procs.Workers {
		rows, err := t.readServersOfWorker(ctx, w, routes)
		if err != nil {
			if w.Old && ctx.Err() == nil {
				continue // it has ended since it was listed
			}
			return nil, err
		}
		all[w.PID] = rows
	}
	return all, nil
}

// readServersOfWorker reads the servers of routes from one worker. In HAProxy 2.4, a replaced worker does not list its
// servers, so its sessions are counted instead.
func (t *target) readServersOfWorker(ctx context.Context, w socket.Worker, routes []*layout.Route) (table, error) {
	rows, err := t.planeOf(w).servers(ctx, routes...)
	if err != nil || len(rows) > 0 || !w.Old || layout.ShowsStopped(w.Version) {
		return rows, err
	}
	answers, err := t.master().Ask(ctx, w.PID, "show sess")
	if err != nil {
		return nil, err
	}
	sessions := make(map[[2]string]int)
	for _, server := range socket.Sessions(answers[0]) {
		sessions[server]++
	}
	for _, r := range routes {
		for _, at := range findPlaces(r, func(s *layout.Slot) bool { return !s.Free() }) {
			// A slot is freed only when nothing is in flight, so the sessions belong to its current endpoint.
			if key := [2]string{at.backend, at.server}; sessions[key] > 0 {
				rows[key] = socket.Server{Backend: at.backend, Name: at.server, Address: at.slot.Address, Sessions: sessions[key]}
			}
		}
	}
	return rows, nil
}

func (d *Driver) observeRoute(
	ctx context.Context, p plane, route *layout.Route, all map[int]table, o *sdk.Observation,
) error {
	entries, err := p.readLines(ctx, route.Decisions())
	if err != nil {
		return err
	}
	o.Listening, o.Generation = p.isListening(ctx, route.Spec.Listen), generationOf(entries)

	o.Outcomes, err = p.countOwnAnswers(ctx, route)
	if err != nil {
		return err
	}
	o.Unserved = o.Outcomes.Failed

	weights := layout.Weights(route, entries)
	for _, pool := range route.Spec.Pools {
		at := route.BackendIndex(pool.Revision)
		backend := route.BackendName(at)
		po := sdk.PoolObservation{
			Revision: pool.Revision, Weight: weights[pool.Revision], Preview: layout.Previews(route, pool.Revision, entries),
		}
		var rates map[int]uint64
		if route.Spec.Protocol == sdk.ProtocolHTTP && len(pool.Endpoints) > 0 {
			answers, err := p.ask(ctx, "show table "+backend+" data.gpc0_rate gt 0")
			if err != nil {
				return err
			}
			rates = socket.Rates(answers[0])
		}
		for j := range route.Backends[at].Slots {
			slot := &route.Backends[at].Slots[j]
			row, ok := all[p.pid][[2]string{backend, layout.SlotName(j)}]
			if !ok || !slot.Serving() {
				continue
			}
			e := d.observeEndpoint(place{backend, layout.SlotName(j), slot}, all)
			e.Latency = layout.Latency(rates, j)
			if row.Address != slot.Address {
				e.Address = row.Address // changed manually
			}
			e.State = sdk.EndpointDown
			if row.Up() && !row.Draining() {
				e.State = sdk.EndpointUp
			} else if row.Down() {
				e.Reason = "HAProxy's check of it has failed: " + row.Check
			}
			po.Endpoints = append(po.Endpoints, e)
		}
		o.Pools = append(o.Pools, po)
	}
	return nil
}

// generationOf returns the generation in the entries. It is 0 if the entry is missing, is not a number, or changed
// between two reads.
func generationOf(entries []socket.Entry) (generation uint64) {
	for i, e := range entries {
		if !layout.IsGeneration(e) {
			continue
		}
		n, err := strconv.ParseUint(e.Value, 10, 64)
		if err != nil || i > 0 && n != generation {
			return 0
		}
		generation = n
	}
	return generation
}

// observeDraining adds the draining endpoints that still have requests.
func (d *Driver) observeDraining(r *layout.Route, all map[int]table, o *sdk.Observation) {
	for _, at := range findPlaces(r, (*layout.Slot).Leaving) {
		if e := d.observeEndpoint(at, all); e.InFlight > 0 {
			e.State = sdk.EndpointDraining
			o.Draining = append(o.Draining, e)
		}
	}
}

// observeEndpoint sums an endpoint's figures over all workers.
func (d *Driver) observeEndpoint(at place, all map[int]table) sdk.EndpointObservation {
	e := sdk.EndpointObservation{ID: at.slot.ID, Address: at.slot.Wanted}
	for pid, rows := range all {
		if row, ok := rows[[2]string{at.backend, at.server}]; ok && row.Address == at.slot.Address {
			d.counts.record(at, pid, row)
			e.InFlight += row.Sessions
		}
	}
	total := d.counts.total(at)
	e.Requests, e.Errors = total.Requests, total.Errors
	e.Outcomes = outcomesOf(total, e.InFlight)
	return e
}

var _ sdk.LatencyCounter = (*Driver)(nil)

// CountLatencies implements sdk.LatencyCounter. It reads HAProxy's current worker.
func (d *Driver) CountLatencies(ctx context.Context, id string) ([]sdk.EndpointLatencies, error) {
	t, err := d.configured()
	if err != nil {
		return nil, err
	}
	route := d.store.state().Routes[id]
	if route == nil {
		return nil, sdk.NotFound("no route named %q", id)
	}
	if route.Spec.Protocol != sdk.ProtocolHTTP {
		return nil, nil
	}
	var all []sdk.EndpointLatencies
	err = retryWhileCut(ctx, func() error {
		all = nil
		procs, err := t.master().Processes(ctx)
		if err != nil {
			return err
		}
		worker, ok := t.master().CurrentWorker(ctx, procs)
		if !ok {
			return sdk.Unavailable(time.Second, "HAProxy's master at %s has no worker", t.MasterSocket)
		}
		for i := range route.Backends {
			answers, err := t.planeOf(worker).ask(ctx, "show table "+route.BackendName(i)+" data.gpc0 gt 0")
			if err != nil {
				return err
			}
			table := socket.Counts(answers[0])
			for j := range route.Backends[i].Slots {
				slot := &route.Backends[i].Slots[j]
				if counts := layout.Counts(table, j); slot.Serving() && counts != nil {
					all = append(all, sdk.EndpointLatencies{ID: slot.ID, Address: slot.Address, Counts: counts})
				}
			}
		}
		return nil
	})
	if err != nil {
		return nil, unavailable(err)
	}
	return all, nil
}
