// Package routing has the rules for all traffic drivers: an older state of a route never replaces a newer one, an old
// Apply does not create a removed route again, routes with the same address differ in host or path, and a request goes
// to the most specific route.
package routing

import (
	"maps"

	"github.com/instarhq/instar/sdk"
)

// State is the state of a traffic driver, which it saves as JSON in its state directory. The zero State has no routes.
// To change it, change a Clone, write that to disk, apply it, and only then replace the old State.
type State struct {
	Routes  map[string]sdk.Route `json:"routes"`  // by id, as last applied
	Removed map[string]uint64    `json:"removed"` // the generation of the removal, by the id of a removed route
}

// Clone returns a copy with new maps.
func (s State) Clone() State {
	c := State{Routes: maps.Clone(s.Routes), Removed: maps.Clone(s.Removed)}
	if c.Routes == nil {
		c.Routes = map[string]sdk.Route{}
	}
	if c.Removed == nil {
		c.Removed = map[string]uint64{}
	}
	return c
}

// Apply sets the state of a route. changed is false if the route has this generation already. An older generation is
// sdk.Conflict, and so is one that is not newer than the route's removal. s must come from Clone.
func (s State) Apply(r sdk.Route) (changed bool, err error) {
	changed, err = CheckApply(r.ID, r.Generation, s.Routes[r.ID].Generation, s.Removed[r.ID])
	if changed {
		s.Routes[r.ID] = r
		delete(s.Removed, r.ID)
	}
	return changed, err
}

// Remove removes a route and records the generation, also for an unknown route. changed is false if nothing has
// changed. A generation that is older than the route's is sdk.Conflict. s must come from Clone.
func (s State) Remove(id string, generation uint64) (changed bool, err error) {
	changed, err = CheckRemove(id, generation, s.Routes[id].Generation, s.Removed[id])
	if changed {
		delete(s.Routes, id)
		s.Removed[id] = max(generation, s.Removed[id])
	}
	return changed, err
}

// CheckApply is the rule of State.Apply, for drivers with another kind of state. applied is the route's generation, or
// 0 if it does not exist. removed is the generation of its last removal, or 0.
func CheckApply(id string, generation, applied, removed uint64) (changed bool, err error) {
	switch {
	case generation <= removed:
		return false, sdk.Conflict("route %s was removed with generation %d; generation %d is not newer",
			id, removed, generation)
	case generation < applied:
		return false, sdk.Conflict("route %s has generation %d; generation %d is older", id, applied, generation)
	}
	return generation > applied, nil
}

// CheckRemove is the rule of State.Remove, with the same arguments as CheckApply.
func CheckRemove(id string, generation, applied, removed uint64) (changed bool, err error) {
	if generation < applied {
		return false, sdk.Conflict("route %s has generation %d; generation %d is older", id, applied, generation)
	}
	return applied > 0 || generation > removed, nil
}
