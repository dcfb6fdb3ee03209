package sdk

import "time"

// AbandonAfter is how long a client has waited for an answer at least if its request counts as abandoned.
const AbandonAfter = time.Second

// Outcomes counts requests, or TCP connections, by what their clients have got so far. Each one has exactly one
// outcome, also while it is open. So a number falls when the outcome of an open request changes.
type Outcomes struct {
	// Served: the answer has begun with 2xx, 304 or 101, or it is a TCP connection whose client waits for no first byte.
	Served uint64
	// Declined: the status is another 3xx or a 4xx, or the endpoint has ended a TCP connection without a byte.
	Declined uint64
	// Failed: the status is 5xx, or there was a transport error.
	Failed uint64
	// Waiting: the request is open, and has no answer yet.
	Waiting uint64
	// Abandoned: the client has left after AbandonAfter without an answer.
	Abandoned uint64
	// Cancelled: the request has ended without an answer for another reason, such as a client that has left sooner or
	// a bad body. A data plane that cannot tell when a client has left counts it here.
	Cancelled uint64

	// Recent is the part of Waiting that has waited for less than AbandonAfter; 0 if the data plane cannot tell.
	Recent uint64
}

// Total returns the number of requests.
func (o Outcomes) Total() uint64 {
	return o.Served + o.Declined + o.Failed + o.Waiting + o.Abandoned + o.Cancelled
}

// Plus returns the sum of two counts.
func (o Outcomes) Plus(p Outcomes) Outcomes {
	return Outcomes{
		Served: o.Served + p.Served, Declined: o.Declined + p.Declined, Failed: o.Failed + p.Failed,
		Waiting: o.Waiting + p.Waiting, Abandoned: o.Abandoned + p.Abandoned, Cancelled: o.Cancelled + p.Cancelled,
		Recent: o.Recent + p.Recent,
	}
}
