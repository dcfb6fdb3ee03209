package admission

import (
	"cmp"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/routeset"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// A route with a host or a longer path takes requests from the other routes of its listener. That needs the right to
// their services (I12).

// requestTable has HTTP routes by driver and listen address.
type requestTable map[[2]string]*sharedListener

// sharedListener has the routes of one listener.
type sharedListener struct {
	targets []string // that its routes name; empty for a route of all targets
	byHost  map[string][]spec.OwnedRoute
}

func newRequestTable(routes []spec.OwnedRoute) requestTable {
	t := requestTable{}
	for _, owned := range routes {
		route, key := owned.Route, [2]string{owned.Route.Driver, owned.Route.Listen}
		if t[key] == nil {
			t[key] = &sharedListener{byHost: map[string][]spec.OwnedRoute{}}
		}
		l := t[key]
		l.byHost[route.Host] = append(l.byHost[route.Host], owned)
		if !slices.Contains(l.targets, route.Target) {
			l.targets = append(l.targets, route.Target)
		}
	}
	return t
}

// losers returns the routes of other services that lose requests to a route, one for each service. With without, the
// table counts without the routes of that route's service.
func (t requestTable) losers(taker spec.OwnedRoute, without bool) (losers []spec.OwnedRoute) {
	route := taker.Route
	l := t[[2]string{route.Driver, route.Listen}]
	if l == nil {
		return nil
	}
	paths := []string{route.Path}
	for _, wider := range routeset.MatchingHosts(route.Host)[1:] { // a host takes precedence over any path
		for _, other := range l.byHost[wider] {
			if routeset.IsBelow(other.Route.Path, route.Path) {
				paths = append(paths, other.Route.Path)
			}
		}
	}
	targets := l.targets
	if route.Target != "" {
		targets = []string{route.Target}
	}
	for _, target := range targets {
		for _, path := range paths {
			found := l.find(target, hostPath{route.Host, path}, taker.Service, without)
			stays := found.Route == nil || found.Service == taker.Service ||
				found.Route.Host == route.Host && len(found.Route.Path) > len(route.Path)
			if !stays && !slices.ContainsFunc(losers, func(o spec.OwnedRoute) bool { return o.Service == found.Service }) {
				losers = append(losers, found)
			}
		}
	}
	return losers
}

// find returns the route that gets a request at a target, as traffic drivers choose it. Of two equal routes it prefers
// that of service.
func (l *sharedListener) find(target string, request hostPath, service string, without bool) (found spec.OwnedRoute) {
	for _, host := range routeset.MatchingHosts(request.host) {
		for _, other := range l.byHost[host] {
			route, own := other.Route, other.Service == service
			if own && without || route.Target != "" && route.Target != target || !routeset.IsBelow(request.path, route.Path) {
				continue
			}
			if found.Route == nil || len(route.Path) > len(found.Route.Path) || own && route.Path == found.Route.Path {
				found = other
			}
		}
		if found.Route != nil {
			break
		}
	}
	return found
}

// keepers returns the routes of other services that get a part of a route's requests, because they have its host and a
// longer path.
func (t requestTable) keepers(claim spec.OwnedRoute) (keepers []spec.OwnedRoute) {
	route := claim.Route
	l := t[[2]string{route.Driver, route.Listen}]
	if l == nil {
		return nil
	}
	for _, other := range l.byHost[route.Host] {
		meets := other.Route.Target == route.Target || other.Route.Target == "" || route.Target == ""
		if other.Service != claim.Service && meets && other.Route.Path != route.Path &&
			routeset.IsBelow(other.Route.Path, route.Path) {
			keepers = append(keepers, other)
		}
	}
	return keepers
}

// requestsText describes the requests of a route: "shop.example/login on :443".
func requestsText(route *core.RouteSpec) string {
	return cmp.Or(route.Host+route.Path, "all hosts") + " on " + route.Listen
}

// checkTakenRequests refuses routes that take requests from a service which the caller may not change, and tells the
// plan whose requests move. A route that its service has already takes none.
func checkTakenRequests(r state.Reader, p *Proposal, claims []spec.OwnedRoute) error {
	var serving []spec.OwnedRoute
	for _, owned := range currentRoutes(r, &Proposal{}) {
		if stored, _ := state.Routes.Get(r, owned.Route.Name); !stored.Removed || !isDeleting(r, owned.Service) {
			serving = append(serving, owned)
		}
	}
	table, caller := newRequestTable(serving), p.Requester.caller
	for _, claim := range claims {
		if holdsAddress(r, claim) && hasListener(r, claim.Route) {
			continue
		}
		for _, loser := range table.losers(claim, false) {
			if caller.Role == core.AccessDeployer && !caller.MayChange(loser.Service) {
				return core.Errorf(core.CodeDenied,
					"%s may not change the service %q, whose requests for %s would go to route %q of service %q",
					caller.Principal, loser.Service, requestsText(claim.Route), claim.Route.Name, claim.Service).
					WithObject(core.KindRoute, claim.Route.Name).
					WithHint(
						"choose another port, or let an operator apply this route once: your token can then change the service as before")
			}
			p.warn(claim.Service, "route %s takes the requests for %s from service %s",
				claim.Route.Name, requestsText(claim.Route), loser.Service)
			if s := p.desiredSpec(r, claim.Service); len(s.Rollout.Smoke) > 0 && !claim.Route.HasAddressOf(loser.Route) {
				p.warn(claim.Service, "the requests that it takes from service %s may get 503 during its smoke checks",
					loser.Service)
			}
		}
		for _, keeper := range table.keepers(claim) {
			p.warn(claim.Service, "route %s does not get the requests for %s: service %s has them",
				claim.Route.Name, requestsText(keeper.Route), keeper.Service)
		}
	}
	return nil
}

// hasListener reports whether the stored route with the name of a route has its listen address.
func hasListener(r state.Reader, route *core.RouteSpec) bool {
	stored, _ := state.Routes.Get(r, route.Name)
	return stored.Spec.Listen == route.Listen
}

func isDeleting(r state.Reader, service string) bool {
	svc, _ := state.Services.Get(r, service)
	return svc.Deleting
}
