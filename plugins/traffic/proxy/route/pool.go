package route

import (
	"slices"

	"github.com/instarhq/instar/sdk"
)

// Balance is how a pool chooses among its endpoints.
type Balance int

// The ways to choose.
const (
	LeastInFlight Balance = iota // the endpoint with the fewest requests in flight, in turn among equals
	RoundRobin
)

// pool is one revision's share; guarded by the route's lock.
type pool struct {
	revision  int
	weight    int
	preview   bool
	endpoints []*Endpoint
	preferred *pool // some of the endpoints, or nil

	current int // of smooth weighted round robin
	next    int // where the search for an endpoint begins
}

func (p *pool) prefer(e *Endpoint) {
	if p.preferred == nil {
		p.preferred = &pool{}
	}
	p.preferred.endpoints = append(p.preferred.endpoints, e)
}

// choose returns an endpoint that the flight has not tried, or nil. desperate: endpoints that are down may be chosen,
// too.
func (p *pool) choose(f *Flight, balance Balance, desperate bool) *Endpoint {
	if p.preferred != nil {
		if e := p.preferred.choose(f, balance, false); e != nil {
			return e
		}
	}

	var best *Endpoint
	n := len(p.endpoints)
	at := 0
	for i := range n {
		j := p.next + i
		if j >= n {
			j -= n
		}
		e := p.endpoints[j]
		if !desperate && e.down || len(f.tried) > 0 && slices.Contains(f.tried, e) {
			continue
		}
		if best == nil || e.inFlight < best.inFlight {
			best, at = e, j
			if balance == RoundRobin || e.inFlight == 0 {
				break
			}
		}
	}
	if best != nil {
		p.next = at + 1
		if p.next >= n {
			p.next = 0
		}
	}
	return best
}

// pick chooses a pool by weight, and an endpoint in it. It uses smooth weighted round robin, as nginx does, so shares
// are exact. The share of a pool without a usable endpoint goes to the others.
func (r *Route) pick(f *Flight) (*pool, *Endpoint) {
	for _, desperate := range []bool{false, true} {
		if p, e := r.pickFrom(f, desperate); e != nil {
			return p, e
		}
	}
	return nil, nil
}

func (r *Route) pickFrom(f *Flight, desperate bool) (*pool, *Endpoint) {
	if len(r.active) == 1 {
		e := r.active[0].choose(f, r.balance, desperate)
		return r.active[0], e
	}
	var best *pool
	total := 0
	for _, p := range r.active {
		if !p.isAble(f, desperate) {
			continue
		}
		p.current += p.weight
		total += p.weight
		if best == nil || p.current > best.current {
			best = p
		}
	}
	if best == nil {
		return nil, nil
	}
	best.current -= total
	e := best.choose(f, r.balance, desperate)
	return best, e
}

// isAble reports whether the pool has another endpoint for the flight, which it has not tried.
func (p *pool) isAble(f *Flight, desperate bool) bool {
	for _, e := range p.endpoints {
		if (desperate || !e.down) && e != f.Endpoint && (len(f.tried) == 0 || !slices.Contains(f.tried, e)) {
			return true
		}
	}
	return false
}

// pickFor chooses the pool to which a client's number belongs, and an endpoint in it; nil if it has none that works, or
// the route is not sticky.
func (r *Route) pickFor(f *Flight, client int) (*pool, *Endpoint) {
	if client == 0 || r.options.Sticky == nil {
		return nil, nil
	}
	total := 0
	for _, p := range r.active {
		total += p.weight
	}
	place := (client - sdk.FirstClient) * total / (sdk.LastClient - sdk.FirstClient + 1)
	for _, first := range []bool{true, false} {
		for _, p := range r.active {
			if first != (p.revision == r.options.Sticky.Revision) {
				continue
			}
			if place < p.weight {
				e := p.choose(f, r.balance, false)
				return p, e
			}
			place -= p.weight
		}
	}
	return nil, nil
}
