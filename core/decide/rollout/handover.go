package rollout

import (
	"fmt"
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/routeset"
)

// An address passes from one route to another when a route is renamed, or when a service gives it to another service.
// The new route replaces its predecessor at the switch, and keeps the predecessor's id in the data planes. So drivers
// see one route that gets other pools, and no request is lost.

// Handover has what other services do with the addresses of a service.
type Handover struct {
	Held  []HeldRoute
	Heirs []Heir
	// Neighbours are the routes of other services that serve requests which a new route of this one matches.
	Neighbours []core.RouteSpec
	// PlaneIDs are the ids that stored routes have taken over from their predecessors.
	PlaneIDs map[string]bool
}

// HeldRoute is a stored route of another service at an address that this service declares.
type HeldRoute struct {
	core.Route
	Released bool // the other service does not want the address any more
}

// Heir is another service that declares an address which this service gives up.
type Heir struct {
	Service string
	Address core.RouteSpec
	Wants   bool          // it takes the address, or may soon: the route must not be removed
	Rollout *core.Rollout // its newest rollout, if the revision that it leads to declares the address
}

// DeclaresAddress reports whether a spec has a route with the address of another route.
func DeclaresAddress(s *core.Spec, address *core.RouteSpec) bool {
	return slices.ContainsFunc(s.Routes, func(r core.RouteSpec) bool { return r.HasAddressOf(address) })
}

// HasFailedServing reports whether a rollout has failed after its switch, with no revision to roll back to. Its service
// takes no address, and gives each back that another service wants.
func HasFailedServing(r *core.Rollout) bool {
	return r != nil && r.Phase == core.RolloutFailed && !r.SwitchedAt.IsZero()
}

// holderOf returns the route of another service at an address, or nil.
func (p *planner) holderOf(address *core.RouteSpec) *HeldRoute {
	if p.v.Handover == nil {
		return nil
	}
	for i := range p.v.Handover.Held {
		if held := &p.v.Handover.Held[i]; held.Spec.HasAddressOf(address) {
			return held
		}
	}
	return nil
}

// watchHeldAddresses asks for another Plan while another service has an address of the active revision, because it may
// give it back.
func (p *planner) watchHeldAddresses() {
	routes := p.v.spec(p.service.Active).Routes
	if !p.service.Deleting && slices.ContainsFunc(routes, func(r core.RouteSpec) bool { return p.holderOf(&r) != nil }) {
		p.wakeAt(p.now.Add(awaitEvery))
	}
}

// isWithheld reports whether a declared route must not be written yet, because another route still has its address or
// its listener. lead is the leading revision.
func (p *planner) isWithheld(spec *core.RouteSpec, lead int) bool {
	if p.v.Handover == nil {
		return false
	}
	held := p.holderOf(spec)
	if p.v.routeSpec(lead, spec.Name) != nil {
		return held != nil && (!held.Released || p.service.Revision != p.service.Active || HasFailedServing(p.v.Rollout))
	}
	return held != nil ||
		slices.ContainsFunc(p.v.spec(lead).Routes, func(r core.RouteSpec) bool { return r.Conflict(spec) != "" })
}

// hasWithheldSmoke reports whether a smoke check needs a route that has no preview, because it gets its address or its
// settings only at the switch.
func (p *planner) hasWithheldSmoke(r *core.Rollout) bool {
	shared := p.shareRoutes(p.assignRoles())
	return slices.ContainsFunc(p.v.spec(r.To).Rollout.Smoke, func(check core.SmokeCheck) bool {
		return !routeset.CanCheck(shared, r.To, check.Route)
	})
}

// assignPlaneIDs gives the desired routes their ids in the data planes, and notes their predecessors.
func (p *planner) assignPlaneIDs(desired map[string]core.Route) {
	p.predecessors = map[string]*core.Route{}
	moving := p.movingRoutes(desired)
	free := slices.Concat(moving, p.freeRoutes(desired))
	for _, name := range sortedKeys(desired) {
		route, old := desired[name], p.storedRoute(name)
		i := slices.IndexFunc(free, func(r *core.Route) bool {
			return r.Spec.HasAddressOf(&route.Spec) && (isSamePlace(&r.Spec, &route.Spec) || !slices.Contains(moving, r))
		})
		switch {
		case i >= 0 && (old == nil || old.Removed || !old.Spec.HasAddressOf(&route.Spec)):
			p.predecessors[name], route.PlaneID = free[i], free[i].DataPlaneID()
			free = slices.Delete(free, i, i+1)
		case old != nil && !slices.Contains(moving, &old.Route):
			route.PlaneID = old.PlaneID
		case old != nil, p.v.Handover != nil && p.v.Handover.PlaneIDs[name]:
			route.PlaneID = fmt.Sprintf("%s_%d", name, p.latestGeneration()) // no name has an underscore
		}
		if route.PlaneID == name {
			route.PlaneID = ""
		}
		desired[name] = route
	}

	for _, old := range moving {
		if slices.Contains(free, old) {
			left := core.Route{
				Format: core.Format, Name: "former." + old.DataPlaneID(), Service: old.Service, Spec: old.Spec,
				PlaneID: old.DataPlaneID(), Removed: true,
			}
			left.Spec.Name = left.Name
			desired[left.Name], p.predecessors[left.Name] = left, old
		}
	}
}

// movingRoutes returns the stored routes that get another address, and leave their id at the old one. If / and /admin
// each moved to another host in one step, either order would leave /admin to the open route at one of the hosts.
func (p *planner) movingRoutes(desired map[string]core.Route) (moving []*core.Route) {
	if p.v.Handover == nil || max(len(desired), len(p.v.Routes)) == 1 {
		return nil
	}

	for i := range p.v.Routes {
		old := &p.v.Routes[i].Route
		next, stays := desired[old.Name]
		if !stays || isSamePlace(&old.Spec, &next.Spec) || p.isRestored(old.Generation) {
			continue
		}

		canCoexist := old.Spec.Link == nil && old.Spec.Conflict(&next.Spec) == ""
		if canCoexist && old.Spec.Protocol == core.ProtocolHTTP {
			moving = append(moving, old)
		}
	}
	return moving
}

// freeRoutes returns the stored routes that a desired route may replace.
func (p *planner) freeRoutes(desired map[string]core.Route) (free []*core.Route) {
	if p.v.Handover == nil {
		return nil
	}
	for i := range p.v.Routes {
		if _, stays := desired[p.v.Routes[i].Name]; !stays {
			free = append(free, &p.v.Routes[i].Route)
		}
	}
	for i := range p.v.Handover.Held {
		if held := &p.v.Handover.Held[i]; held.Released {
			free = append(free, &held.Route)
		}
	}
	return free
}

// isReplaced reports whether a desired route replaces a stored route.
func (p *planner) isReplaced(name string) bool {
	for _, predecessor := range p.predecessors {
		if predecessor.Name == name {
			return true
		}
	}
	return false
}

// awaitedHeir returns the service that takes over a stored route; empty: none.
func (p *planner) awaitedHeir(route *core.Route) string {
	if p.v.Handover == nil || route.Removed {
		return ""
	}
	for i := range p.v.Handover.Heirs {
		if heir := &p.v.Handover.Heirs[i]; heir.Wants && heir.Address.HasAddressOf(&route.Spec) {
			return heir.Service
		}
	}
	return ""
}

// clearListeners removes a route for a moment if its stored state blocks another route of the service. Drivers change
// one route at a time, so two routes could neither swap their hosts nor both get TLS. The route is written again when
// all targets have removed it.
func (p *planner) clearListeners(desired map[string]core.Route) {
	if p.v.Handover == nil {
		return
	}
	wanted := maps.Clone(desired)
	for i := range p.v.Routes {
		old := &p.v.Routes[i]
		next, stays := wanted[old.Name]
		if !stays || isSamePlace(&old.Spec, &next.Spec) || old.Removed && p.routeLag(old) == "" {
			continue
		}
		if next.DataPlaneID() == old.DataPlaneID() && (blocksAny(old, wanted) || p.losesGuard(old, &next, wanted)) {
			removed := old.Route
			removed.Pools, removed.Removed = nil, true
			desired[old.Name] = removed
		}
	}
}

// blocksAny reports whether a stored route conflicts with another wanted route of its listener.
func blocksAny(old *Route, wanted map[string]core.Route) bool {
	for name, other := range wanted {
		isRival := name != old.Name && !other.Removed && other.Spec.Listen == old.Spec.Listen
		if isRival && other.Spec.Conflict(&old.Spec) != "" {
			return true
		}
	}
	return false
}

// losesGuard reports whether a guarded route must leave before a wider route can change, for example to TLS.
func (p *planner) losesGuard(old *Route, next *core.Route, wanted map[string]core.Route) bool {
	return slices.ContainsFunc(p.v.Routes, func(r Route) bool {
		guardsPart := routeset.IsGuarded(&r.Spec) && routeset.Shadows(&r.Spec, &old.Spec)
		leaves := wanted[r.Name].Spec.Listen != next.Spec.Listen
		return guardsPart && leaves && r.Spec.Conflict(&next.Spec) != ""
	})
}

// isSamePlace reports whether two routes conflict with the same other routes.
func isSamePlace(a, b *core.RouteSpec) bool {
	return a.Listen == b.Listen && a.Host == b.Host && a.Path == b.Path && a.Protocol == b.Protocol &&
		(a.TLS == nil) == (b.TLS == nil)
}

// awaitHeirs lets a rollout that gives an address away wait until the other service has it, and has baked. If that
// service fails, so does this rollout, and the address stays or comes back. Services of one environment switch together
// instead.
func (p *planner) awaitHeirs(r *core.Rollout) (waits bool, failure *core.Failure) {
	if p.v.Handover == nil || r.AbortAsked != "" {
		return false, nil
	}
	for i := range p.v.Handover.Heirs {
		heir := &p.v.Handover.Heirs[i]
		switch other := heir.Rollout; {
		case other == nil, r.Environment != nil && other.Environment != nil && r.Environment.ID() == other.Environment.ID():
		case other.Phase < core.RolloutRetiring:
			p.wait("service %s takes over the address of route %s: rollout %s", heir.Service, heir.Address.Name, other.ID())
			p.wakeAt(p.now.Add(awaitEvery))
			waits = true
		case other.Phase.Good():
			if end := other.PhaseAt.Add(progressTimeout(p.v.spec(r.To))); end.After(r.Deadline) { // the wait does not count
				r.Deadline = end
			}
		case other.PhaseAt.After(r.Started):
			return false, &core.Failure{
				Message: fmt.Sprintf("route %s keeps its address, because rollout %s has failed", heir.Address.Name, other.ID()),
			}
		}
	}
	return waits, nil
}

// keptAddress says why the new revision cannot get the address of one of its new routes; empty: it can.
func (p *planner) keptAddress(r *core.Rollout) string {
	for i := range p.v.spec(r.To).Routes {
		route := &p.v.spec(r.To).Routes[i]
		if held := p.holderOf(route); held != nil && !held.Released {
			return fmt.Sprintf("service %s keeps the address of route %s", held.Service, route.Name)
		}
	}
	return ""
}

// servedHeldRoute returns the route of another service that may still have requests in flight at an instance, or nil.
// Targets do not report when these have ended.
func (p *planner) servedHeldRoute(inst *Instance) *HeldRoute {
	for i := range p.v.spec(inst.Revision).Routes {
		if held := p.holderOf(&p.v.spec(inst.Revision).Routes[i]); held != nil && inst.Status.Verified {
			return held
		}
	}
	return nil
}
