package route

import (
	"cmp"
	"time"

	"github.com/instarhq/instar/sdk"
)

// Reply is what the client of a request has got. sdk.Outcomes describes the values.
type Reply uint8

// The replies.
const (
	NoReply Reply = iota // not yet, or the request was cancelled
	Served
	Declined
	Failed
	Abandoned
)

// ReplyOf returns the reply for the status of a final answer.
func ReplyOf(status int) Reply {
	switch {
	case status >= 500:
		return Failed
	case status < 300, status == 304:
		return Served
	}
	return Declined
}

// replies counts requests by their reply. The place of NoReply has the cancelled ones.
type replies [Abandoned + 1]uint64

func (c *replies) outcomes(waiting, recent int) *sdk.Outcomes {
	return &sdk.Outcomes{
		Served: c[Served], Declined: c[Declined], Failed: c[Failed], Abandoned: c[Abandoned], Cancelled: c[NoReply],
		Waiting: uint64(waiting), Recent: uint64(recent), //nolint:gosec // neither is negative
	}
}

// BeginReply counts a request whose answer has begun, and may last for any time. Short answers need no such call, and
// so take the route's lock only once.
func (f *Flight) BeginReply(reply Reply) {
	f.route.mu.Lock()
	defer f.route.mu.Unlock()
	f.isUnasked = false
	f.countOpen(reply)
}

// BeginConnection counts a TCP connection as served. Pools of clients keep connections on which they ask nothing.
func (f *Flight) BeginConnection() {
	f.route.mu.Lock()
	defer f.route.mu.Unlock()
	f.isUnasked = true
	f.countOpen(Served)
}

// AwaitReply records the first data from the client of a TCP connection. Unless the endpoint has spoken first, the
// connection waits until BeginReply.
func (f *Flight) AwaitReply() {
	f.route.mu.Lock()
	defer f.route.mu.Unlock()
	if f.isUnasked {
		f.isUnasked = false
		f.countOpen(NoReply)
	}
}

// countOpen changes the reply as which an open flight is counted. With NoReply, it waits.
func (f *Flight) countOpen(reply Reply) {
	e := f.Endpoint
	if f.reply != NoReply {
		e.replies[f.reply]--
		e.replying--
	}
	if reply != NoReply {
		e.replies[reply]++
		e.replying++
	}
	f.reply = reply
}

// countEnd counts a flight that has ended.
func (e *Endpoint) countEnd(f *Flight, o Outcome) {
	reply := cmp.Or(o.Reply, f.reply)
	switch {
	case o.Failed && !o.Aborted:
		reply = Failed
	case reply == Abandoned && e.isOverdue:
		reply = NoReply // the drain deadline has ended it, and not its client
	}

	f.countOpen(NoReply)
	e.replies[reply]++
}

func (e *Endpoint) outcomes(now time.Time) *sdk.Outcomes {
	// The newest flights are at the end of the ring, so this does not walk over the old connections.
	recent := 0
	for f := e.flights.prev; f != &e.flights && now.Sub(f.claimed) < sdk.AbandonAfter; f = f.prev {
		if f.reply == NoReply {
			recent++
		}
	}
	return e.replies.outcomes(e.inFlight-e.replying, recent)
}

// CountOwn counts a request that has ended without an endpoint.
func (r *Route) CountOwn(reply Reply) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.own[reply]++
}

// BeginFilter counts a request as waiting until EndFilter, because a filter may ask another server.
func (r *Route) BeginFilter() { r.filtering.Add(1) }

// EndFilter ends what BeginFilter has begun.
func (r *Route) EndFilter() { r.filtering.Add(-1) }

// ownOutcomes returns the outcomes of the requests that have no endpoint. Filters and the wait for a connection have
// short limits, after which the request counts as failed. So only held requests are reported as waiting for long.
func (r *Route) ownOutcomes() *sdk.Outcomes {
	recent, held := int(r.filtering.Load())+r.waiting.waiting, 0
	if r.hold != nil {
		held = len(r.hold.waiting)
	}
	return r.own.outcomes(recent+held, recent)
}
