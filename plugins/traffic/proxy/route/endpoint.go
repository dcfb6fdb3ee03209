package route

import (
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/upstream"
	"github.com/instarhq/instar/sdk"
)

// Endpoint is one instance behind a route. All but ID, Address and the idle connections is guarded by the route's lock.
type Endpoint struct {
	ID      string
	Address string
	idle    [2]upstream.Pool // connections; the second pool has those that speak HTTP/2
	http2   bool             // found to support nothing else

	answered bool // it has answered a request of HTTP/1.1
	inFlight int
	requests uint64
	errors   uint64
	replies  replies
	replying int // flights that replies has already
	latency  window
	flights  Flight // sentinel of the ring of requests in flight

	down    bool // it accepted no connection at the latest attempt
	probing bool // a background goroutine tries to connect

	problem    string    // why its requests fail; empty after a successful one
	reported   string    // the problem that was last logged
	reportedAt time.Time // when it was logged

	serving bool        // its pool gets new requests
	expiry  *time.Timer // ends long-lived connections after the pool has stopped getting new requests
	expired bool

	left      bool // no longer part of the route
	deadline  *time.Timer
	isOverdue bool // the deadline has passed
}

// Idle returns the idle connections of one protocol.
func (e *Endpoint) Idle(http2 bool) *upstream.Pool {
	if http2 {
		return &e.idle[1]
	}
	return &e.idle[0]
}

func newEndpoint(e sdk.Endpoint) *Endpoint {
	ep := &Endpoint{ID: e.ID, Address: e.Address}
	ep.flights.next, ep.flights.prev = &ep.flights, &ep.flights
	return ep
}

// reportEvery is how often the same problem is logged.
const reportEvery = time.Minute

func (e *Endpoint) recordProblem(reason string, now time.Time) (isNew bool) {
	e.problem = reason
	if reason == e.reported && now.Sub(e.reportedAt) < reportEvery {
		return false
	}
	e.reported, e.reportedAt = reason, now
	return true
}

func (e *Endpoint) link(f *Flight) {
	f.prev, f.next = e.flights.prev, &e.flights
	f.prev.next, f.next.prev = f, f
	e.inFlight++
}

func (e *Endpoint) unlink(f *Flight) {
	f.prev.next, f.next.prev = f.next, f.prev
	f.prev, f.next = nil, nil
	e.inFlight--
}

// abort ends all requests in flight. The owner of each flight releases it afterwards.
func (e *Endpoint) abort() {
	for f := e.flights.next; f != &e.flights; f = f.next {
		f.Abort()
	}
}

func (e *Endpoint) stopExpiry() {
	if e.expiry != nil {
		e.expiry.Stop()
	}
	e.expiry, e.expired = nil, false
}

// abortLongLived ends long-lived connections, except previews, which may be newer than the switch.
func (e *Endpoint) abortLongLived() {
	for f := e.flights.next; f != &e.flights; f = f.next {
		if f.longLived && !f.Preview {
			f.Abort()
		}
	}
}

func (e *Endpoint) observe(now time.Time) sdk.EndpointObservation {
	o := sdk.EndpointObservation{
		ID: e.ID, Address: e.Address, State: sdk.EndpointUp,
		InFlight: e.inFlight, Requests: e.requests, Errors: e.errors, Latency: e.latency.summary(now), Reason: e.problem,
		Outcomes: e.outcomes(now),
	}
	switch {
	case e.left:
		o.State = sdk.EndpointDraining
	case e.down:
		o.State = sdk.EndpointDown
	}
	return o
}
