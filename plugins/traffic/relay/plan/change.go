package plan

import (
	"maps"
	"slices"
)

// A rollout changes a few endpoints among thousands. So instard sends and reads only those, under two more route ids.
// A driver that does not know them answers with an error, and instard then uses Route.
const (
	// Changes is the route whose config is a Change. Its generation must follow that of the plan in effect.
	Changes = Route + "/changes"
	// Since is the route to observe first. Each observation has, as its route, the one that returns what has changed
	// after it.
	Since = Route + "/since/"
)

// The revisions of the pools in an observation.
const (
	PoolAll     = 1 // all endpoints that the relay reaches
	PoolMembers = 2 // Inlet, and the unreachable relays
	PoolChanged = 3 // instead of PoolAll: the changed endpoints. A removed one has no address.
)

// Endpoints are the lists of a Plan, by the ids of the endpoints.
type Endpoints struct {
	Serves  map[string]Endpoint `json:"serves,omitempty"`
	Reaches map[string]Endpoint `json:"reaches,omitempty"`
	Urgent  map[string]bool     `json:"urgent,omitempty"`
}

// Change replaces the endpoints with some ids. Those that it does not have are removed.
type Change struct {
	Endpoints
	IDs []string `json:"ids"`
}

// NewEndpoints returns an empty set.
func NewEndpoints() Endpoints {
	return Endpoints{Serves: map[string]Endpoint{}, Reaches: map[string]Endpoint{}, Urgent: map[string]bool{}}
}

// Split returns the plan without its endpoints, and those.
func (p Plan) Split() (Plan, Endpoints) {
	all := NewEndpoints()
	for _, e := range p.Serves {
		all.Serves[e.ID()] = e
	}
	for _, e := range p.Reaches {
		all.Reaches[e.ID()] = e
	}
	for _, id := range p.Urgent {
		all.Urgent[id] = true
	}
	p.Serves, p.Reaches, p.Urgent = nil, nil, nil
	return p, all
}

// With reverses Split. The lists are sorted by id.
func (p Plan) With(all Endpoints) Plan {
	p.Serves, p.Reaches, p.Urgent = sorted(all.Serves), sorted(all.Reaches), slices.Sorted(maps.Keys(all.Urgent))
	return p
}

func sorted(byID map[string]Endpoint) (list []Endpoint) {
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		list = append(list, byID[id])
	}
	return list
}

// Select returns the Change that gives another set the same endpoints for some ids.
func (all Endpoints) Select(ids []string) Change {
	part := NewEndpoints()
	part.Apply(Change{Endpoints: all, IDs: ids})
	return Change{Endpoints: part, IDs: ids}
}

// Apply changes the set.
func (all Endpoints) Apply(c Change) {
	for _, id := range c.IDs {
		replace(all.Serves, c.Serves, id)
		replace(all.Reaches, c.Reaches, id)
		replace(all.Urgent, c.Urgent, id)
	}
}

func replace[V Endpoint | bool](in, from map[string]V, id string) {
	if value, exists := from[id]; exists {
		in[id] = value
	} else {
		delete(in, id)
	}
}
