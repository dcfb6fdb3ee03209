package route

import "time"

// Flight is a request, or a TCP or WebSocket connection, that is in flight on an endpoint. Its owner reuses one value
// for many requests.
type Flight struct {
	// Abort is called to end the request when its drain deadline has passed. The route's lock is held, so Abort must not
	// block.
	Abort func()

	Endpoint *Endpoint
	Revision int
	Preview  bool  // claimed by the preview header
	HTTP2    bool  // the endpoint gets the request in HTTP/2
	Turns    Turns // of a long-lived one

	longLived  bool  // see MarkLongLived
	reply      Reply // as which it is counted while it is open: see BeginReply
	isUnasked  bool  // see BeginConnection
	claimed    time.Time
	route      *Route
	pool       *pool
	tried      []*Endpoint
	refused    *Endpoint // the last one that has accepted no connection for this request
	prev, next *Flight
}

// Outcome is how a flight ended.
type Outcome struct {
	Failed bool // 5xx answer or transport error on the endpoint's side
	// Aborted: the client has disconnected. This counts neither as a request nor as an error.
	Aborted bool
	Reply   Reply         // what the client has got, unless Failed
	Latency time.Duration // from the first byte in to the first byte out; 0: there was none
	Now     time.Time
}

// Done releases the flight.
func (f *Flight) Done(o Outcome) {
	r, e := f.route, f.Endpoint
	r.mu.Lock()
	e.unlink(f)
	e.countEnd(f, o)
	if !o.Aborted {
		e.requests++
	}
	if o.Failed && !o.Aborted {
		e.errors++
	}
	if e.problem != "" && !o.Failed && !o.Aborted {
		e.problem = ""
	}
	if o.Latency > 0 {
		r.markUp(e)
		e.answered = e.answered || !f.HTTP2
		e.latency.record(o.Now, o.Latency)
	}
	if e.left && e.inFlight == 0 {
		r.finishDraining(e)
	}
	r.mu.Unlock()
	f.Reset()
}

// MarkLongLived records that the flight is a TCP connection or a WebSocket, which may last for any time. After a switch
// it may continue for the route's drain, and not for as long as its pool is kept.
func (f *Flight) MarkLongLived() {
	f.route.mu.Lock()
	defer f.route.mu.Unlock()
	f.longLived = true
	f.Turns.answered.Store(int64(time.Since(started)))
	if f.Endpoint.expired && !f.Preview {
		f.Abort()
	}
}

// LearnHTTP2 records that the endpoint supports only HTTP/2.
func (f *Flight) LearnHTTP2() {
	f.route.mu.Lock()
	f.Endpoint.http2 = true
	f.route.mu.Unlock()
}

// HasAnswered reports whether the endpoint is known to support HTTP/1.1.
func (f *Flight) HasAnswered() bool {
	f.route.mu.Lock()
	defer f.route.mu.Unlock()
	return f.Endpoint.answered
}

// Reached records that the endpoint has accepted a connection.
func (f *Flight) Reached() {
	f.route.mu.Lock()
	f.route.markUp(f.Endpoint)
	f.route.mu.Unlock()
}

func (r *Route) markUp(e *Endpoint) {
	if e.down {
		r.waiting.wake()
		e.down, e.problem = false, ""
	}
}

// RouteID is the id of the route that the flight is on.
func (f *Flight) RouteID() string { return f.route.ID }

// RecordProblem records why the endpoint's answer could not be passed on. It reports whether that must be logged.
func (f *Flight) RecordProblem(reason string) bool {
	f.route.mu.Lock()
	defer f.route.mu.Unlock()
	return f.Endpoint.recordProblem(reason, time.Now())
}

// MarkUnreachable records that the endpoint's machine is unreachable, and closes idle connections to it. It reports
// whether that must be logged.
func (f *Flight) MarkUnreachable(reason string) (isNew bool) {
	r, e := f.route, f.Endpoint
	r.mu.Lock()
	isNew = !e.down && e.recordProblem(reason, time.Now())
	r.markDown(e)
	r.mu.Unlock()
	e.idle[0].Drop()
	e.idle[1].Drop()
	return isNew
}

// Unreached releases the flight because the endpoint has accepted no connection, or has certainly not received the
// request. The next Claim chooses another endpoint. With a reason, the endpoint is marked as down. It reports whether
// that must be logged. An attempt is not counted: the request counts once, in Done or GiveUp.
func (f *Flight) Unreached(reason string) (isNew bool) {
	r, e := f.route, f.Endpoint
	r.mu.Lock()
	e.unlink(f)
	if reason != "" {
		f.tried = append(f.tried, e)
		f.refused = e
		isNew = !e.down && e.recordProblem(reason, time.Now())
		r.markDown(e)
	}
	if e.left && e.inFlight == 0 {
		r.finishDraining(e)
	}
	r.mu.Unlock()
	f.Endpoint = nil
	return isNew
}

// GiveUp counts a request for which no endpoint has accepted a connection, as one error of the last that it has tried.
// A request that has tried none is not counted.
func (f *Flight) GiveUp() (isCounted bool) {
	e := f.refused
	if e == nil {
		return false
	}

	f.route.mu.Lock()
	defer f.route.mu.Unlock()
	f.refused = nil
	if e.left { // no observation shows its counters
		f.route.own[Failed]++
		return true
	}
	e.requests++
	e.errors++
	e.replies[Failed]++
	return true
}

// Reset prepares the flight for the next request, after one that was not released by Done.
func (f *Flight) Reset() {
	f.forget()
	f.refused = nil
}

func (f *Flight) forget() {
	f.Endpoint, f.pool = nil, nil
	f.Preview, f.longLived = false, false
	f.reply, f.isUnasked = NoReply, false
	clear(f.tried)
	f.tried = f.tried[:0]
}
