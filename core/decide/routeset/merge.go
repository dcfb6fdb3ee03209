package routeset

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/instarhq/instar/core"
)

// During a rollout, several revisions answer through one set of routes, and a route has one set of settings. A
// revision's part in a route follows from the requests that the route gets, not from its name.

// Revision is a revision that requests can reach.
type Revision struct {
	Number int
	Routes []core.RouteSpec
	// Wanted are those of Routes that should be in the data planes.
	Wanted []core.RouteSpec
}

// Shared is a route with the revisions that may answer its requests. It has the guards of all of them.
type Shared struct {
	Spec core.RouteSpec
	// Declared has, by revision, the route that this revision declares for these requests.
	Declared map[int]*core.RouteSpec
}

// Merge returns the routes for some revisions. The first revision leads: all its wanted routes are in the result, and
// it keeps all its requests, with its settings. So do the neighbours, which are routes of other services.
func Merge(revisions []Revision, neighbours []core.RouteSpec) []Shared {
	lead := revisions[0]
	if !slices.ContainsFunc(revisions[1:], func(r Revision) bool { return !reflect.DeepEqual(r.Routes, lead.Routes) }) {
		return shareAll(revisions)
	}

	m := &merger{routes: slices.Clone(lead.Wanted)}
	all := slices.Clone(neighbours)
	for _, r := range revisions {
		all = append(all, r.Routes...)
		for _, route := range r.Wanted {
			if named(m.routes, route.Name) == nil {
				m.routes = append(m.routes, route)
			}
		}
	}
	m.dropDisplacing(lead.Wanted, neighbours, listRequests(all))

	shared := make([]Shared, len(m.routes))
	for i := range shared {
		shared[i] = Shared{Spec: m.routes[i], Declared: map[int]*core.RouteSpec{}}
	}
	for _, r := range revisions {
		own := newTable(r.Routes)
		for i := range shared {
			declared := m.findCounterpart(&m.routes[i], &shared[i], r.Routes, own)
			if r.Number == lead.Number && i < len(lead.Wanted) {
				declared = &lead.Wanted[i]
			}
			if declared != nil {
				shared[i].join(r.Number, declared)
			}
		}
	}
	return shared
}

// shareAll is Merge for revisions with the same routes.
func shareAll(revisions []Revision) (shared []Shared) {
	for _, route := range revisions[0].Wanted {
		declared := map[int]*core.RouteSpec{}
		for _, r := range revisions {
			declared[r.Number] = &route
		}
		shared = append(shared, Shared{route, declared})
	}
	return shared
}

// merger has the routes for the data planes.
type merger struct {
	routes   []core.RouteSpec // those of the leading revision first
	table    table            // with the neighbours
	requests map[*core.RouteSpec][]request
}

// dropDisplacing drops the added routes that could not serve their requests as they are served now: they would take
// them from a neighbour, or from leading routes that differ.
func (m *merger) dropDisplacing(leading, neighbours []core.RouteSpec, requests []request) {
	own, current := newTable(leading), newTable(leading, neighbours)
	for {
		m.table, m.requests = newTable(m.routes, neighbours), map[*core.RouteSpec][]request{}
		for _, q := range requests {
			route := m.table.find(q)
			m.requests[route] = append(m.requests[route], q)
		}

		kept := slices.Clone(leading)
		for i := len(leading); i < len(m.routes); i++ {
			taken := m.requests[&m.routes[i]]
			isDisplaced := func(q request) bool {
				return current.find(q) != own.find(q) || !isAlike(own.find(q), own.find(taken[0]))
			}
			if !slices.ContainsFunc(taken, isDisplaced) {
				kept = append(kept, m.routes[i])
			}
		}
		if len(kept) == len(m.routes) {
			return
		}
		m.routes = kept // other added routes may get the requests now
	}
}

// findCounterpart returns the route that a revision declares for the requests of a route. It returns nil unless the
// revision treats them all alike. s has the revisions so far, and own is the table of declared.
func (m *merger) findCounterpart(route *core.RouteSpec, s *Shared, declared []core.RouteSpec, own table,
) *core.RouteSpec {
	namesake := named(declared, route.Name)
	found, forwards := namesake, len(s.Declared) > 0 && !s.Spec.IsRedirect()
	for i, q := range m.requests[route] {
		next := own.find(q)
		isElsewhere := next == nil || next.IsRedirect() && forwards
		if next == nil {
			next = namesake // a route that moves has its preview and its canary at the old address
		}
		if next == nil || i > 0 && !isAlike(found, next) {
			return nil
		}
		if isElsewhere && m.evadesGuard(route, q, next, declared) {
			return nil
		}
		found = next
	}
	return found
}

// evadesGuard reports whether a route, with only the guards of its counterpart, would lead from the site of q to a path
// that another declared route guards.
func (m *merger) evadesGuard(route *core.RouteSpec, q request, counterpart *core.RouteSpec, declared []core.RouteSpec,
) bool {
	for i := range declared {
		other := &declared[i]
		if !IsGuarded(other) || other.Port != counterpart.Port || reflect.DeepEqual(guardsOf(other), guardsOf(counterpart)) {
			continue
		}

		q.path = other.Path
		if IsBelow(route.Path, other.Path) {
			q.path = route.Path
		}
		isException := !counterpart.IsRedirect() && len(counterpart.Path) > len(other.Path) &&
			IsBelow(q.path, counterpart.Path)
		if !isException && m.table.find(q) == route {
			return true
		}
	}
	return false
}

// isAlike reports whether two routes treat a request in the same way. Both may be nil.
func isAlike(a, b *core.RouteSpec) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Port == b.Port && bytes.Equal(a.Config, b.Config) && reflect.DeepEqual(a.Filters, b.Filters)
}

// join adds a revision, unless its instances would misread the requests, or its guards cannot be added. The first
// revision gives the route its settings.
func (s *Shared) join(revision int, declared *core.RouteSpec) {
	if len(s.Declared) == 0 {
		s.Spec.Filters, s.Spec.Config, s.Declared[revision] = declared.Filters, declared.Config, declared
		return
	}

	filters, canGuard := joinGuards(&s.Spec, declared)
	if canGuard && (declared.Link != nil || wireOf(&s.Spec) == wireOf(declared)) {
		s.Spec.Filters, s.Declared[revision] = filters, declared
	}
}

// wire has the settings without which an instance cannot read what a route sends.
type wire struct {
	stripPrefix   string
	proxyProtocol int
	http2         bool
}

func wireOf(r *core.RouteSpec) wire {
	var config struct {
		HTTP2 bool `json:"http2"`
	}
	_ = json.Unmarshal(r.Config, &config) // not every driver has the attribute
	return wire{filtersOf(r).StripPrefix, filtersOf(r).ProxyProtocol, config.HTTP2}
}

// CanCheck reports whether a smoke check through a route reaches a revision, and no setting of another one answers it.
func CanCheck(shared []Shared, revision int, route string) bool {
	i := slices.IndexFunc(shared, func(s Shared) bool { return s.Spec.Name == route })
	if i < 0 || shared[i].Declared[revision] == nil {
		return false
	}

	spec, declared := &shared[i].Spec, shared[i].Declared[revision]
	f := filtersOf(spec)
	isAllowed := slices.Equal(f.Allow, filtersOf(declared).Allow) || len(networksIn([]string{"127.0.0.1/32"}, f.Allow)) > 0
	needsLogin := f.BasicAuth != nil || f.ForwardAuth != nil
	return isAllowed && !needsLogin && spec.IsRedirect() == declared.IsRedirect()
}

// HasGuardsOf reports whether the route has no other guards than a revision declares.
func (s *Shared) HasGuardsOf(revision int) bool {
	return s.Declared[revision] == nil || reflect.DeepEqual(guardsOf(&s.Spec), guardsOf(s.Declared[revision]))
}
