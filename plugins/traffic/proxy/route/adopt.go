package route

import (
	"cmp"

	"github.com/instarhq/instar/sdk"
)

// Adopt makes a flight of a connection that has reached an endpoint without a claim. It reports false if the route does
// not know the endpoint.
func (r *Route) Adopt(f *Flight, key sdk.Endpoint) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := cmp.Or(r.endpoints[key], r.draining[key])
	if e == nil {
		return false
	}

	f.route, f.Endpoint, f.longLived = r, e, true
	f.Turns.Ask() // its data is not seen, so it never counts as idle
	e.link(f)

	// CountAdopted has counted it, so it must not count as waiting, nor again at its end.
	f.reply = Served
	e.replying++

	switch {
	case e.expired, e.isOverdue:
		f.Abort()
	case !e.serving && e.expiry == nil: // a previous process has made the switch
		r.startExpiry(e, r.drain)
	}
	return true
}

// CountAdopted adds such connections to the requests of an endpoint.
func (r *Route) CountAdopted(key sdk.Endpoint, n uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e := r.endpoints[key]; e != nil {
		e.requests += n
		e.replies[Served] += n
	}
}
