package relay

import (
	"maps"
	"slices"

	"github.com/instarhq/instar/plugins/traffic/relay/plan"
)

// endpoints are those of the plan, with the routes and instances that they come from. So a change of one of these costs
// only as much as its own endpoints.
type endpoints struct {
	plan.Endpoints
	served    map[string][]plan.Endpoint // by instance
	routes    map[string]routed
	uses      map[string]uses // by the ids of Reaches
	lingering map[string]bool // ids of Reaches that are in no route
	changed   map[string]bool // ids, since takeChange
}

// routed are the remote endpoints of a route.
type routed struct {
	endpoints []plan.Endpoint
	isUrgent  bool
}

// uses counts the routes that have an endpoint.
type uses struct{ all, urgent int }

func newEndpoints() *endpoints {
	return &endpoints{
		Endpoints: plan.NewEndpoints(), served: map[string][]plan.Endpoint{}, routes: map[string]routed{},
		uses: map[string]uses{}, lingering: map[string]bool{}, changed: map[string]bool{},
	}
}

// setServed replaces the endpoints of an instance of this node.
func (s *endpoints) setServed(instance string, now []plan.Endpoint) {
	before := s.served[instance]
	for _, e := range before {
		if !slices.Contains(now, e) {
			delete(s.Serves, e.ID())
			s.changed[e.ID()] = true
		}
	}
	for _, e := range now {
		if !slices.Contains(before, e) {
			s.Serves[e.ID()], s.changed[e.ID()] = e, true
		}
	}
	s.served[instance] = now
	if len(now) == 0 {
		delete(s.served, instance)
	}
}

// setRouted replaces the endpoints of a route. Those that leave their last route stay until dropLingering.
func (s *endpoints) setRouted(route string, now routed) {
	before := s.routes[route]
	if now.isUrgent == before.isUrgent && slices.Equal(now.endpoints, before.endpoints) {
		return
	}
	for _, e := range now.endpoints {
		id := e.ID()
		if s.Reaches[id] != e {
			s.Reaches[id], s.changed[id] = e, true
		}
		s.count(id, 1, now.isUrgent)
	}
	for _, e := range before.endpoints {
		s.count(e.ID(), -1, before.isUrgent)
	}
	s.routes[route] = now
	if len(now.endpoints) == 0 {
		delete(s.routes, route)
	}
}

func (s *endpoints) count(id string, routes int, isUrgent bool) {
	u := s.uses[id]
	u.all += routes
	if isUrgent {
		u.urgent += routes
	}
	s.uses[id] = u
	if s.Urgent[id] != (u.urgent > 0) {
		s.changed[id] = true
	}
	setMember(s.Urgent, id, u.urgent > 0)
	setMember(s.lingering, id, u.all == 0)
}

func setMember(set map[string]bool, id string, isMember bool) {
	if isMember {
		set[id] = true
	} else {
		delete(set, id)
	}
}

// adopt adds an endpoint that the driver has from an earlier plan.
func (s *endpoints) adopt(e plan.Endpoint) {
	if _, known := s.Reaches[e.ID()]; !known {
		s.Reaches[e.ID()], s.lingering[e.ID()] = e, true
	}
}

// dropLingering removes the endpoints that are in no route, and whose instance has ended.
func (s *endpoints) dropLingering(hasEnded func(instance string) bool) {
	for id := range s.lingering {
		if hasEnded(s.Reaches[id].Instance) {
			delete(s.Reaches, id)
			delete(s.uses, id)
			delete(s.lingering, id)
			s.changed[id] = true
		}
	}
}

// takeChange returns what has changed since the last call.
func (s *endpoints) takeChange() plan.Change {
	ids := slices.Sorted(maps.Keys(s.changed))
	s.changed = map[string]bool{}
	return s.Select(ids)
}
