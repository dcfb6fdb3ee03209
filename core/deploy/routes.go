package deploy

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// checkRoutes refuses routes that conflict with those of another service, or take its requests without the right to it. The routes of
// preview hosts count like declared ones.
func checkRoutes(r state.Reader, p *proposal) error {
	p.warnings, p.givers = nil, nil
	claims := proposedRoutes(r, p)
	if len(claims) == 0 {
		return nil
	}
	current := currentRoutes(r, p)
	kept, err := handOver(r, p, claims, current)
	if err != nil {
		return err
	}
	used := &usedRoutes{names: map[string][]string{}}
	for _, owned := range slices.Concat(claims, kept) {
		used.add(owned)
	}
	for _, claim := range claims {
		if err := used.check(r, claim); err != nil {
			return err
		}
	}
	return checkTakenRequests(r, p, claims)
}

// usedRoutes are the current and future routes of services.
type usedRoutes struct {
	table spec.RouteTable
	names map[string][]string // services by the name of a route
}

func (t *usedRoutes) add(owned spec.OwnedRoute) {
	t.table.Add(owned.Service, owned.Route)
	if name := owned.Route.Name; !slices.Contains(t.names[name], owned.Service) {
		t.names[name] = append(t.names[name], owned.Service)
	}
}

// check refuses a route that conflicts with those of other services.
func (t *usedRoutes) check(r state.Reader, claim spec.OwnedRoute) error {
	service, mine := claim.Service, claim.Route
	if stored, ok := state.Routes.Get(r, mine.Name); ok && stored.Service == service {
		if stored.Spec.Driver != mine.Driver || stored.Spec.Target != mine.Target {
			return routeConflict(mine, "route %q of service %q cannot move from traffic driver %s to %s",
				mine.Name, service, driverText(&stored.Spec), driverText(mine)).WithHint("declare it under another name")
		}
	}
	for _, other := range t.names[mine.Name] {
		if other != service {
			return routeConflict(mine, "route %q of service %q: service %q has a route with this name", mine.Name, service, other).
				WithHint("choose another name: names of routes are unique in the cluster. " + handoverHint)
		}
	}
	if o, why := t.table.Conflict(mine, service); why != "" {
		return routeConflict(mine, "route %q of service %q and route %q of service %q: %s", mine.Name, service, o.Route.Name, o.Service, why).
			WithHint("change one of them. " + handoverHint)
	}
	return nil
}

const handoverHint = "To hand an address over, apply both services together, the old one without the route"

func routeConflict(route *core.RouteSpec, format string, args ...any) *core.Error {
	return core.Errorf(core.CodeConflict, format, args...).WithObject(core.KindRoute, route.Name)
}

func driverText(s *core.RouteSpec) string {
	if s.Target == "" {
		return s.Driver
	}
	return s.Driver + "/" + s.Target
}

// proposedRoutes returns the routes of the services that get another revision, and the preview routes that these have, or that a new
// preview host gives to other services.
func proposedRoutes(r state.Reader, p *proposal) (claims []spec.OwnedRoute) {
	if !slices.ContainsFunc(p.services, isReplacing) && len(p.declaredEnvironments) == 0 {
		return nil
	}
	before, after := previewHosts(r, nil), previewHosts(r, p.declaredEnvironments)
	for _, s := range p.services {
		if isReplacing(s) {
			claims = slices.Concat(claims, ownedRoutes(s.name, s.spec), previewRoutes(s.name, s.spec, after[s.name]))
		}
	}
	for _, d := range p.declaredEnvironments {
		for _, service := range d.Services {
			if s := p.desiredSpec(r, service); s != nil && before[service] != after[service] && !p.replaces(service) {
				claims = append(claims, previewRoutes(service, s, after[service])...)
			}
		}
	}
	return claims
}

// isReplacing reports whether a service gets another revision.
func isReplacing(s proposed) bool {
	return s.spec != nil && s.action != core.ActionNone && s.action != core.ActionScale
}

// replaces reports whether the proposal gives a service another revision.
func (p *proposal) replaces(service string) bool {
	return slices.ContainsFunc(p.services, func(s proposed) bool { return s.name == service && isReplacing(s) })
}

// previewHosts returns the preview host of each service that has one, after some environments are declared.
func previewHosts(r state.Reader, declared []core.DeclaredEnvironment) map[string]string {
	hosts := map[string]string{}
	for name, is := range state.Environments.All(r) {
		if !slices.ContainsFunc(declared, func(d core.DeclaredEnvironment) bool { return d.Name == name }) {
			for _, service := range is.Services {
				hosts[service] = is.PreviewHost
			}
		}
	}
	for _, d := range declared {
		for _, service := range d.Services {
			hosts[service] = d.PreviewHost
		}
	}
	return hosts
}

func ownedRoutes(service string, s *core.Spec) (routes []spec.OwnedRoute) {
	for i := range s.Routes {
		routes = append(routes, spec.OwnedRoute{Service: service, Route: &s.Routes[i]})
	}
	return routes
}

// previewRoutes returns the routes that the planner derives for a preview host.
func previewRoutes(service string, s *core.Spec, host string) (routes []spec.OwnedRoute) {
	for _, route := range s.Routes {
		if host != "" && route.Protocol == core.ProtocolHTTP {
			route.Name, route.Host = core.PreviewRouteName(route.Name), host
			routes = append(routes, spec.OwnedRoute{Service: service, Route: &route})
		}
	}
	return routes
}

// currentRoutes returns the routes that are stored, desired, or can be in effect again. The desired routes of services that the proposal
// replaces do not count.
func currentRoutes(r state.Reader, p *proposal) (routes []spec.OwnedRoute) {
	replaced := map[string]bool{}
	for _, s := range p.services {
		replaced[s.name] = isReplacing(s)
	}
	for name, svc := range state.Services.All(r) {
		if svc.Deleting {
			continue
		}
		for _, revision := range revisionsInUse(r, &svc, replaced[name]) {
			rev, _ := state.Revisions.Get(r, core.RevisionID(name, revision))
			for _, owned := range ownedRoutes(name, &rev.Spec) {
				if revision == svc.Revision || !wasHandedOver(r, owned) {
					routes = append(routes, owned)
				}
			}
		}
	}
	for _, route := range state.Routes.All(r) {
		if !route.IsChallenge() && route.Spec.Link == nil { // challenges make way
			routes = append(routes, spec.OwnedRoute{Service: route.Service, Route: &route.Spec})
		}
	}
	return routes
}

// revisionsInUse returns the revisions of a service whose routes are in effect, or can be again when a rollout is rolled back. replaced: the change
// replaces the desired revision.
func revisionsInUse(r state.Reader, svc *core.Service, replaced bool) []int {
	used := []int{svc.Active}
	if !replaced {
		used = append(used, svc.Revision)
	}
	if newest, ok := state.Rollouts.Get(r, core.RolloutID(svc.Name, svc.Rollouts)); ok && !newest.Phase.Over() {
		used = append(used, newest.From)
	}
	slices.Sort(used)
	return slices.Compact(used)
}
