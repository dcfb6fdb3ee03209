package planning

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/decide/routeset"
	"github.com/instarhq/instar/core/state"
)

// readHandover returns what other services do with the addresses of a service. It is nil while the agents of some
// members would ignore core.Route.PlaneID. Other services are read only while a route of this one comes or goes.
func readHandover(r state.Reader, v *rollout.View) *rollout.Handover {
	if !state.HasLevel(r, core.LevelGuards) {
		return nil
	}
	h := &rollout.Handover{Neighbours: readNeighbours(r, v)}
	if missing := missingRoutes(v); len(missing) > 0 {
		h.PlaneIDs = map[string]bool{}
		for _, route := range state.Routes.All(r) {
			if route.PlaneID != "" {
				h.PlaneIDs[route.PlaneID] = true
			}
			isAtAddress := func(s *core.RouteSpec) bool { return s.HasAddressOf(&route.Spec) }
			if route.Service != v.Service.Name && !route.IsChallenge() && slices.ContainsFunc(missing, isAtAddress) {
				h.Held = append(h.Held, rollout.HeldRoute{Route: route, Released: isReleased(r, &route)})
			}
		}
	}
	if given := givenRoutes(v); len(given) > 0 {
		for name, svc := range state.Services.All(r) {
			if name != v.Service.Name && !svc.Deleting {
				h.Heirs = append(h.Heirs, heirsOf(r, &svc, given)...)
			}
		}
	}
	return h
}

// readNeighbours returns the routes of other services that serve, and lose requests to a route that the desired
// revision adds.
func readNeighbours(r state.Reader, v *rollout.View) (neighbours []core.RouteSpec) {
	active, desired := v.Specs[v.Service.Active], v.Specs[v.Service.Revision]
	if desired == nil || v.Service.Active == v.Service.Revision {
		return nil
	}

	added := slices.DeleteFunc(slices.Clone(desired.Routes), func(route core.RouteSpec) bool {
		return route.Host+route.Path == "" || active != nil && rollout.DeclaresAddress(active, &route)
	})
	if len(added) == 0 {
		return nil
	}

	for _, route := range state.Routes.All(r) {
		serves := slices.ContainsFunc(route.Pools, func(p core.Pool) bool { return p.Weight > 0 })
		takes := func(s core.RouteSpec) bool { return routeset.Shadows(&s, &route.Spec) }
		if route.Service != v.Service.Name && serves && slices.ContainsFunc(added, takes) {
			neighbours = append(neighbours, route.Spec)
		}
	}
	return neighbours
}

// missingRoutes returns the declared routes of a view that are not stored with their address, or lack their preview
// route.
func missingRoutes(v *rollout.View) (missing []*core.RouteSpec) {
	stored := make(map[string]*core.Route, len(v.Routes))
	for i := range v.Routes {
		if !v.Routes[i].Removed {
			stored[v.Routes[i].Name] = &v.Routes[i].Route
		}
	}
	for _, s := range v.Specs {
		for i := range s.Routes {
			route := &s.Routes[i]
			has := stored[route.Name]
			if has == nil || !has.Spec.HasAddressOf(route) ||
				v.PreviewHost != "" && stored[core.PreviewRouteName(route.BlockName())] == nil {
				missing = append(missing, route)
			}
		}
	}
	return missing
}

// givenRoutes returns the routes that serve or are stored, and whose address the desired revision does not declare.
func givenRoutes(v *rollout.View) (given []core.RouteSpec) {
	desired := v.Specs[v.Service.Revision]
	if desired == nil || v.Service.Deleting {
		desired = &core.Spec{}
	}
	add := func(route *core.RouteSpec) {
		isDerived := strings.Contains(route.BlockName(), ".")
		if !isDerived && !rollout.DeclaresAddress(desired, route) {
			given = append(given, *route)
		}
	}
	for i := range v.Routes {
		if !v.Routes[i].Removed {
			add(&v.Routes[i].Spec)
		}
	}
	if active := v.Specs[v.Service.Active]; active != nil && v.Service.Active != v.Service.Revision {
		for i := range active.Routes {
			add(&active.Routes[i])
		}
	}
	return given
}

// declaresAddress reports whether a revision of a service has a route with the address of another route.
func declaresAddress(r state.Reader, svc *core.Service, revision int, address *core.RouteSpec) bool {
	rev, exists := state.Revisions.Get(r, core.RevisionID(svc.Name, revision))
	return exists && rollout.DeclaresAddress(&rev.Spec, address)
}

// isReleased reports whether the service of a stored route does not want its address any more.
func isReleased(r state.Reader, route *core.Route) bool {
	svc, _ := state.Services.Get(r, route.Service)
	newest, _ := state.Rollouts.Get(r, core.RolloutID(svc.Name, svc.Rollouts))
	if strings.Contains(route.Spec.BlockName(), ".") { // a preview route, which no revision declares
		return route.Removed
	}
	isLeaving := svc.Deleting || state.AwaitsPrune(r, svc.Name)
	return isLeaving || rollout.HasFailedServing(&newest) || !declaresAddress(r, &svc, svc.Revision, &route.Spec)
}

// AwaitsHeir reports whether one of the candidates takes over an address of a service, and has not baked yet or has
// failed.
func AwaitsHeir(r state.Reader, service string, candidates []string) bool {
	svc, _ := state.Services.Get(r, service)
	active, _ := state.Revisions.Get(r, core.RevisionID(service, svc.Active))
	for _, name := range candidates {
		candidate, _ := state.Services.Get(r, name)
		isPending := func(heir rollout.Heir) bool {
			return heir.Rollout != nil && (!heir.Rollout.Phase.Good() || heir.Rollout.Result().IsFailure())
		}
		if !candidate.Deleting && slices.ContainsFunc(heirsOf(r, &candidate, active.Spec.Routes), isPending) {
			return true
		}
	}
	return false
}

// heirsOf returns the given addresses that a service declares.
func heirsOf(r state.Reader, svc *core.Service, given []core.RouteSpec) (heirs []rollout.Heir) {
	newest, _ := state.Rollouts.Get(r, core.RolloutID(svc.Name, svc.Rollouts))
	for i := range given {
		heir := rollout.Heir{Service: svc.Name, Address: given[i]}
		mayReturn := !newest.Phase.Done() && declaresAddress(r, svc, newest.From, &given[i])
		heir.Wants = (mayReturn || declaresAddress(r, svc, svc.Revision, &given[i])) && !rollout.HasFailedServing(&newest)
		if declaresAddress(r, svc, newest.To, &given[i]) {
			heir.Rollout = &newest
		}
		if heir.Wants || heir.Rollout != nil {
			heirs = append(heirs, heir)
		}
	}
	return heirs
}
