package tally

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/answers"
	"github.com/instarhq/instar/sdk"
)

// counters has the previous reading of a route.
type counters struct {
	endpoints map[endpoint]counter
	unserved  uint64
}

// endpoint identifies a counter. A data plane begins a new one when the address of an instance changes.
type endpoint struct{ id, address string }

type counter struct {
	revision int
	answers  core.Answers
}

// advance returns the answers since the previous reading by revision, and the requests that have reached no endpoint.
func (c *counters) advance(seen *sdk.Observation) (added map[int]core.Answers, unserved uint64) {
	current := make(map[endpoint]counter, len(c.endpoints))
	for _, e := range seen.Draining {
		// A data plane does not tell the revision of an endpoint that has left its pool.
		if before, isKnown := c.endpoints[endpoint{e.ID, e.Address}]; isKnown {
			current[endpoint{e.ID, e.Address}] = counter{before.revision, core.Answers{Requests: e.Requests, Errors: e.Errors}}
		}
	}
	for _, pool := range seen.Pools {
		for _, e := range pool.Endpoints {
			current[endpoint{e.ID, e.Address}] = counter{pool.Revision, core.Answers{Requests: e.Requests, Errors: e.Errors}}
		}
	}

	added = map[int]core.Answers{}
	for key, now := range current {
		added[now.revision] = added[now.revision].Plus(since(c.endpoints[key].answers, now.answers))
	}

	// The route's own counter outlives revisions, so its first reading says nothing about the active one.
	if c.endpoints != nil {
		unserved = since(core.Answers{Requests: c.unserved}, core.Answers{Requests: seen.Unserved}).Requests
	}
	c.endpoints, c.unserved = current, seen.Unserved
	return added, unserved
}

// since returns the growth of a counter. One that has fallen has begun again, with a new process of the data plane.
func since(before, now core.Answers) core.Answers {
	if now.Requests < before.Requests || now.Errors < before.Errors {
		return now
	}
	return core.Answers{Requests: now.Requests - before.Requests, Errors: now.Errors - before.Errors}
}

// latest has the last answers of a revision, by reading, oldest first.
type latest struct{ readings []core.Answers }

// plenty is the number of answers that is kept at least. It shows a rise of errors by a few percent.
const plenty = 500

func (l *latest) add(reading core.Answers) {
	l.readings = append(l.readings, reading)

	kept := uint64(0)
	for i := len(l.readings) - 1; i > 0; i-- {
		kept += l.readings[i].Requests
		if kept >= plenty {
			l.readings = l.readings[i:]
			return
		}
	}
}

// sum returns the answers that describe the revision now. If it has begun to fail, or has recovered, those from before
// would hide that. So the sum ends at the first reading that contradicts the newer ones.
func (l *latest) sum() core.Answers {
	var sum core.Answers
	for i := len(l.readings) - 1; i >= 0; i-- {
		more := sum.Plus(l.readings[i])
		if isTelling(sum) && isFailing(more) != isFailing(sum) {
			break
		}
		sum = more
	}
	return sum
}

// isTelling reports whether answers are too many to be chance. A few errors in a row are.
func isTelling(a core.Answers) bool { return a.Requests >= answers.Enough || a.Errors > 3 }

func isFailing(a core.Answers) bool { return 2*a.Errors >= a.Requests }
