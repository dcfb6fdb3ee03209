package route

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/filter"
	"github.com/instarhq/instar/sdk"
)

// DefaultDrain is the drain time of routes that set none.
const DefaultDrain = 30 * time.Second

// Options are the settings of a route beside its pools.
type Options struct {
	Balance         Balance
	ResponseTimeout time.Duration  // for the first byte of an answer
	MaxBody         int64          // of a request; 0: no limit
	HTTP2           bool           // endpoints support only HTTP/2
	Sticky          *sdk.Sticky    // nil: each request is distributed by itself
	Filter          *filter.Filter // nil: the route has no filters
	HasPreview      bool           // a pool has a preview; Apply sets it
}

// Route is one route with its pools. The zero value is not usable; New makes one.
type Route struct {
	ID string
	// TryConnect connects to an endpoint that is down, in the background. Tests replace it.
	TryConnect func(address string) error

	mu         sync.Mutex
	generation uint64
	options    *Options
	balance    Balance
	drain      time.Duration
	pools      []*pool
	active     []*pool // those with a weight
	endpoints  map[sdk.Endpoint]*Endpoint
	draining   map[sdk.Endpoint]*Endpoint
	hold       *hold
	waiting    waitQueue
	gone       bool
	looksIdle  bool    // closeIdle has a timer
	own        replies // of the requests that have ended without an endpoint

	filtering atomic.Int64 // requests that are in a filter now
}

// New makes a route without pools.
func New(id string) *Route {
	return &Route{
		ID: id, TryConnect: TryConnect, options: &Options{}, endpoints: make(map[sdk.Endpoint]*Endpoint),
		draining: make(map[sdk.Endpoint]*Endpoint),
	}
}

// Apply replaces the pools. Claims after it use the new ones. An endpoint that stays in the route, or returns while it
// drains, keeps its connections and counters.
func (r *Route) Apply(spec sdk.Route, options *Options) {
	r.mu.Lock()
	defer r.mu.Unlock()
	own := *options
	own.Filter = own.Filter.OrPrevious(r.options.Filter)
	r.generation, r.options, r.balance = spec.Generation, &own, options.Balance
	r.drain = drainOf(spec.Drain)
	old := r.endpoints
	r.endpoints = make(map[sdk.Endpoint]*Endpoint)
	r.pools, r.active = nil, nil
	for _, p := range spec.Pools {
		np := &pool{revision: p.Revision, weight: p.Weight, preview: p.Preview}
		for _, e := range p.Endpoints {
			ep := r.addEndpoint(old, e)
			r.setServing(ep, p.Weight > 0, r.drain)
			np.endpoints = append(np.endpoints, ep)
			if slices.Contains(p.Preferred, e.ID) {
				np.prefer(ep)
			}
		}
		r.pools, own.HasPreview = append(r.pools, np), own.HasPreview || p.Preview
		if np.weight > 0 {
			r.active = append(r.active, np)
		}
	}
	for key, e := range old {
		if _, stays := r.endpoints[key]; !stays {
			r.removeEndpoint(key, e, r.drain)
		}
	}
	r.closeIdle()
	r.waiting.wake()
}

func drainOf(d time.Duration) time.Duration {
	if d <= 0 {
		return DefaultDrain
	}
	return d
}

// addEndpoint adds an endpoint to the route, reusing the existing one if there is one.
func (r *Route) addEndpoint(old map[sdk.Endpoint]*Endpoint, key sdk.Endpoint) *Endpoint {
	e := r.endpoints[key]
	if e == nil {
		e = old[key]
	}
	if e == nil {
		e = r.draining[key]
		if e != nil {
			delete(r.draining, key)
			e.left, e.isOverdue = false, false
			e.deadline.Stop()
			e.idle[0].Open()
			e.idle[1].Open()
		}
	}
	if e == nil {
		e = newEndpoint(key)
	}
	r.endpoints[key] = e
	if e.down {
		r.markDown(e)
	}
	return e
}

// setServing records whether an endpoint's pool gets new requests. When it stops getting them, requests in flight may
// continue for as long as the endpoint is kept, and long-lived connections for drain.
func (r *Route) setServing(e *Endpoint, serving bool, drain time.Duration) {
	switch {
	case serving:
		e.stopExpiry()
	case e.serving:
		r.startExpiry(e, drain)
	}
	e.serving = serving
}

func (r *Route) startExpiry(e *Endpoint, drain time.Duration) {
	var expiry *time.Timer
	expiry = time.AfterFunc(drain, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if e.expiry == expiry {
			e.expired = true
			e.abortLongLived()
		}
	})
	e.expiry = expiry
}

// removeEndpoint removes an endpoint from the route. Its requests in flight may continue for drain.
func (r *Route) removeEndpoint(key sdk.Endpoint, e *Endpoint, drain time.Duration) {
	e.left = true
	e.idle[0].Close()
	e.idle[1].Close()
	if e.inFlight == 0 {
		e.stopExpiry()
		return
	}
	r.draining[key] = e
	e.deadline = time.AfterFunc(drain, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if e.left {
			e.isOverdue = true
			e.abort()
		}
	})
}

// finishDraining is called when the last request of a removed endpoint has ended.
func (r *Route) finishDraining(e *Endpoint) {
	if e.deadline != nil {
		e.deadline.Stop()
	}
	e.stopExpiry()
	delete(r.draining, sdk.Endpoint{ID: e.ID, Address: e.Address})
}

// Remove ends the route: claims fail, and requests in flight may continue for drain.
func (r *Route) Remove(drain time.Duration) {
	r.mu.Lock()
	r.gone = true
	for key, e := range r.endpoints {
		r.removeEndpoint(key, e, drain)
	}
	r.endpoints = make(map[sdk.Endpoint]*Endpoint)
	r.pools, r.active = nil, nil
	r.waiting.wake()
	r.mu.Unlock()
	r.Release()
}

// Options returns the current settings.
func (r *Route) Options() *Options {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.options
}

// Observe returns the state of the route, without Listening.
func (r *Route) Observe(now time.Time) sdk.Observation {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := sdk.Observation{Route: r.ID, Generation: r.generation, Unserved: r.own[Failed], Outcomes: r.ownOutcomes()}
	if r.hold != nil {
		o.Held = len(r.hold.waiting)
	}
	for _, p := range r.pools {
		po := sdk.PoolObservation{Revision: p.revision, Weight: p.weight, Preview: p.preview}
		for _, e := range p.endpoints {
			po.Endpoints = append(po.Endpoints, e.observe(now))
		}
		o.Pools = append(o.Pools, po)
	}
	for _, e := range r.draining {
		o.Draining = append(o.Draining, e.observe(now))
	}
	return o
}

// CountLatencies returns the answers of each endpoint, by the time that they took.
func (r *Route) CountLatencies() []sdk.EndpointLatencies {
	r.mu.Lock()
	defer r.mu.Unlock()
	var all []sdk.EndpointLatencies
	for key, e := range r.endpoints {
		if counts := e.latency.counts(); counts != nil {
			all = append(all, sdk.EndpointLatencies{ID: key.ID, Address: key.Address, Counts: counts})
		}
	}
	return all
}

// IsDrained reports whether removed endpoints have no requests in flight.
func (r *Route) IsDrained() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.draining) == 0
}
