package tally

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

// change is by how much the outcomes have changed between two readings. A number is negative if an open request has got
// another outcome, as a download does that breaks.
type change struct{ served, declined, failed, abandoned, cancelled int64 }

func (c change) plus(d change) change {
	return change{
		c.served + d.served, c.declined + d.declined, c.failed + d.failed,
		c.abandoned + d.abandoned, c.cancelled + d.cancelled,
	}
}

// between returns the change from one reading to the next.
func between(before, now sdk.Outcomes) change {
	minus := func(a, b uint64) int64 { return int64(a - b) } //nolint:gosec // it wraps to the negative difference
	return change{
		minus(now.Served, before.Served), minus(now.Declined, before.Declined), minus(now.Failed, before.Failed),
		minus(now.Abandoned, before.Abandoned), minus(now.Cancelled, before.Cancelled),
	}
}

// addTo returns some answers after the change. A request that they never had cannot be taken from them.
func (c change) addTo(a core.Answers) core.Answers {
	add := func(n uint64, more int64) uint64 { return uint64(max(0, int64(n)+more)) } //nolint:gosec // counts are small

	served := add(a.Served(), c.served)
	a.Declined = add(a.Declined, c.declined)
	a.Errors = add(a.Errors, c.failed)
	a.Requests = served + a.Declined + a.Errors
	a.Abandoned = add(a.Abandoned, c.abandoned)
	a.Cancelled = add(a.Cancelled, c.cancelled)
	return a
}

// open has the requests without an outcome at one reading. They are no counters: each reading replaces them.
type open struct{ waiting, late, unknown uint64 }

func (o open) plus(p open) open {
	return open{o.waiting + p.waiting, o.late + p.late, o.unknown + p.unknown}
}

func (o open) replaceIn(a core.Answers) core.Answers {
	a.Waiting, a.Late, a.Unknown = o.waiting, o.late, o.unknown
	return a
}

// reading is what one reading adds for a revision, or for the answers of the data plane itself.
type reading struct {
	change change
	open   open
}

func (r reading) plus(s reading) reading {
	return reading{r.change.plus(s.change), r.open.plus(s.open)}
}

func (r reading) addTo(a core.Answers) core.Answers { return r.open.replaceIn(r.change.addTo(a)) }

// counter is the state of one endpoint, or of the route's own answers.
type counter struct {
	revision int
	outcomes sdk.Outcomes
	unknown  uint64
	ended    uint64 // falls only if the data plane has begun to count again
}

func counterOf(revision int, e *sdk.EndpointObservation) counter {
	if e.Outcomes != nil {
		return counter{revision: revision, outcomes: *e.Outcomes, ended: e.Requests}
	}

	// This driver counts only the requests that have ended. The open ones may hang, or be WebSockets (I16).
	return counter{
		revision: revision, ended: e.Requests, unknown: uint64(max(e.InFlight, 0)),
		outcomes: sdk.Outcomes{Served: e.Requests - min(e.Requests, e.Errors), Failed: e.Errors},
	}
}

// since returns the reading that follows an earlier state of the counter.
func (c counter) since(before counter) reading {
	if c.ended < before.ended {
		before = counter{} // a new process of the data plane
	}

	o := c.outcomes
	return reading{between(before.outcomes, o), open{o.Waiting, o.Waiting - min(o.Waiting, o.Recent), c.unknown}}
}

// counters has the previous reading of a route.
type counters struct {
	endpoints map[endpoint]counter
	own       counter
}

// endpoint identifies a counter. A data plane begins a new one when the address of an instance changes.
type endpoint struct{ id, address string }

// advance returns the reading by revision, and that of the requests that have reached no endpoint.
func (c *counters) advance(seen *sdk.Observation) (byRevision map[int]reading, own reading) {
	current := make(map[endpoint]counter, len(c.endpoints))
	for i := range seen.Draining {
		// A data plane does not tell the revision of an endpoint that has left its pool.
		e := &seen.Draining[i]
		if before, isKnown := c.endpoints[endpoint{e.ID, e.Address}]; isKnown {
			current[endpoint{e.ID, e.Address}] = counterOf(before.revision, e)
		}
	}
	for _, pool := range seen.Pools {
		for i := range pool.Endpoints {
			e := &pool.Endpoints[i]
			current[endpoint{e.ID, e.Address}] = counterOf(pool.Revision, e)
		}
	}

	byRevision = map[int]reading{}
	for key, now := range current {
		byRevision[now.revision] = byRevision[now.revision].plus(now.since(c.endpoints[key]))
	}

	ownNow := counter{outcomes: sdk.Outcomes{Failed: seen.Unserved}}
	if seen.Outcomes != nil {
		ownNow.outcomes = *seen.Outcomes
	}
	ownNow.ended = ownNow.outcomes.Total() - ownNow.outcomes.Waiting

	// The route's own counter outlives revisions, so its first reading says nothing about the active one.
	if c.endpoints != nil {
		own = ownNow.since(c.own)
	}
	c.endpoints, c.own = current, ownNow
	return byRevision, own
}
