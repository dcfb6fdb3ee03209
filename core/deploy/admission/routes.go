package admission

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/decide/routeset"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// checkRoutes refuses routes that conflict with those of another service, or take its requests without the right to it.
// The routes of preview hosts count like declared ones.
func checkRoutes(r state.Reader, p *Proposal) error {
	p.warnings, p.givers = nil, nil
	claims := proposedRoutes(r, p)
	if len(claims) == 0 {
		return nil
	}
	p.warnOfRoutes(r)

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
			refusal := routeConflict(mine, "route %q of service %q: service %q has a route with this name",
				mine.Name, service, other).
				WithHint("choose another name: names of routes are unique in the cluster. " + handoverHint)
			return ExplainOldUse(r, refusal, other, func(s *core.Spec) bool {
				return slices.ContainsFunc(s.Routes, func(route core.RouteSpec) bool { return route.Name == mine.Name })
			})
		}
	}
	if o, why := t.table.Conflict(mine, service); why != "" {
		refusal := routeConflict(mine, "route %q of service %q and route %q of service %q: %s",
			mine.Name, service, o.Route.Name, o.Service, why).
			WithHint("change one of them. " + handoverHint)
		return ExplainOldUse(r, refusal, o.Service, func(s *core.Spec) bool {
			return slices.ContainsFunc(s.Routes, func(route core.RouteSpec) bool { return route.Conflict(mine) != "" })
		})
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

// proposedRoutes returns the routes of the services that get another revision, and the preview routes that these have,
// or that a new preview host gives to other services.
func proposedRoutes(r state.Reader, p *Proposal) (claims []spec.OwnedRoute) {
	if !slices.ContainsFunc(p.Services, isReplacing) && len(p.declaredEnvironments) == 0 {
		return nil
	}
	before, after := previewHosts(r, nil), previewHosts(r, p.declaredEnvironments)
	for _, s := range p.Services {
		if isReplacing(s) {
			claims = slices.Concat(claims, ownedRoutes(s.Name, s.Spec), previewRoutes(s.Name, s.Spec, after[s.Name]))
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
func isReplacing(s Proposed) bool {
	return s.Spec != nil && s.Action != core.ActionNone && s.Action != core.ActionScale
}

// replaces reports whether the proposal gives a service another revision.
func (p *Proposal) replaces(service string) bool {
	return slices.ContainsFunc(p.Services, func(s Proposed) bool { return s.Name == service && isReplacing(s) })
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
func previewRoutes(service string, s *core.Spec, host string) []spec.OwnedRoute {
	return ownedRoutes(service, &core.Spec{Routes: routeset.ForPreview(s.Routes, host)})
}

// currentRoutes returns the routes that are stored, desired, or can be in effect again. The desired routes of services
// that the proposal replaces do not count.
func currentRoutes(r state.Reader, p *Proposal) (routes []spec.OwnedRoute) {
	replaced := map[string]bool{}
	for _, s := range p.Services {
		replaced[s.Name] = isReplacing(s)
	}
	for name, svc := range state.Services.All(r) {
		if svc.Deleting {
			continue
		}
		for _, revision := range RevisionsInUse(r, &svc, replaced[name]) {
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

// RevisionsInUse returns the revisions of a service whose routes are in effect, or can be again when a rollout is
// rolled back. replaced: the change replaces the desired revision.
func RevisionsInUse(r state.Reader, svc *core.Service, replaced bool) []int {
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

// checkListenerAliases refuses a deployer a new listener that may be another team's under another spelling, such as
// localhost:80 for 127.0.0.1:80. A data plane that shares its ports would open both, and divide the connections between
// them (I12).
func checkListenerAliases(r state.Reader, p *Proposal) error {
	if p.Requester.role != core.AccessDeployer {
		return nil
	}
	current := currentRoutes(r, p)
	for _, claim := range proposedRoutes(r, p) {
		if holdsAddress(r, claim) && hasListener(r, claim.Route) {
			continue
		}
		for _, other := range current {
			if !p.MayChange(other.Service) && mayBeAliases(claim.Route, other.Route) {
				return core.Errorf(core.CodeDenied,
					"%s may not change the service %q, whose listener %s may be the same as %s of route %q",
					p.Requester.principal, other.Service, other.Route.Listen, claim.Route.Listen, claim.Route.Name).
					WithObject(core.KindRoute, claim.Route.Name).
					WithHint("write the address in the same way, choose another port, or let an operator apply this route once")
			}
		}
	}
	return nil
}

// mayBeAliases reports whether the different listen addresses of two routes can be one socket address of a traffic
// target.
func mayBeAliases(a, b *core.RouteSpec) bool {
	if a.Listen == b.Listen || a.Driver != b.Driver || a.Target != b.Target && a.Target != "" && b.Target != "" {
		return false
	}
	first, port, _ := net.SplitHostPort(a.Listen) // the addresses are valid
	second, otherPort, _ := net.SplitHostPort(b.Listen)
	x, y := interfaceAddress(first), interfaceAddress(second)
	return port == otherPort && (!x.IsValid() || !y.IsValid() || x == y)
}

// interfaceAddress returns the address of the one interface that a host names. It is not valid for a name, or for all
// interfaces.
func interfaceAddress(host string) netip.Addr {
	address, err := netip.ParseAddr(host)
	address = address.Unmap().WithZone("")
	if err != nil || address.IsUnspecified() {
		return netip.Addr{}
	}
	return address
}

// hostPath is the part of an address that routes on one listener differ in.
type hostPath struct{ host, path string }

// handOver returns the current routes without those whose address goes to another service in this change, or has gone
// there before. core/decide/rollout passes the address on at the switch.
func handOver(r state.Reader, p *Proposal, claims, current []spec.OwnedRoute) (kept []spec.OwnedRoute, err error) {
	claimed := map[hostPath][]spec.OwnedRoute{}
	for _, claim := range claims {
		at := hostPath{claim.Route.Host, claim.Route.Path}
		claimed[at] = append(claimed[at], claim)
	}
	takers := map[string]bool{}
	for _, old := range current {
		rivals := slices.DeleteFunc(slices.Clone(claimed[hostPath{old.Route.Host, old.Route.Path}]),
			func(claim spec.OwnedRoute) bool {
				return !claim.Route.HasAddressOf(old.Route)
			})
		switch {
		case len(rivals) != 1: // two services that declare one address conflict with each other
		case rivals[0].Service == old.Service:
			if rivals[0].Route.Name != old.Route.Name && !holdsAddress(r, rivals[0]) && state.HasLevel(r, core.LevelGuards) {
				p.warnOfSmoke(r, rivals[0])
			}
		case holdsAddress(r, rivals[0]):
			continue
		case isGiven(r, p, old, rivals[0].Service):
			what := fmt.Sprintf("handing the address of route %q over to service %q", old.Route.Name, rivals[0].Service)
			if err := state.CheckLevel(r, what, core.LevelGuards); err != nil {
				return nil, err
			}
			p.givers, takers[rivals[0].Service] = append(p.givers, old.Service), true
			p.warnOfSmoke(r, rivals[0])
			continue
		}
		kept = append(kept, old)
	}
	if i := slices.IndexFunc(p.givers, func(giver string) bool { return takers[giver] }); i >= 0 {
		return nil, core.Errorf(core.CodeConflict,
			"service %q would give an address away and take another one over in one change", p.givers[i]).
			WithObject(core.KindService, p.givers[i]).WithHint("make two changes of it")
	}
	return kept, nil
}

// holdsAddress reports whether a route is stored already, with this service and address.
func holdsAddress(r state.Reader, claim spec.OwnedRoute) bool {
	stored, exists := state.Routes.Get(r, claim.Route.Name)
	return exists && !stored.Removed && stored.Service == claim.Service && stored.Spec.HasAddressOf(claim.Route)
}

// wasHandedOver reports whether another service has the address of a route. An old revision keeps no claim to it.
func wasHandedOver(r state.Reader, old spec.OwnedRoute) bool {
	if holdsAddress(r, old) {
		return false
	}
	for _, route := range state.Routes.All(r) {
		if !route.Removed && !route.IsChallenge() && route.Service != old.Service && route.Spec.HasAddressOf(old.Route) {
			return true
		}
	}
	return false
}

// isGiven reports whether a service gives the address of a route to a service that claims it: in this change, or in an
// earlier one whose rollouts are still in progress. A service that its source prunes gives all its addresses, unless it
// has data: its clients would reach a service without that (I11).
func isGiven(r state.Reader, p *Proposal, old spec.OwnedRoute, taker string) bool {
	if p.isPruned(r, old.Service) && !p.replaces(old.Service) && !hasVolumeData(r, old.Service) {
		return true
	}
	next := p.desiredSpec(r, old.Service)
	if next == nil || rollout.DeclaresAddress(next, old.Route) {
		return false
	}
	svc, _ := state.Services.Get(r, taker)
	desired, _ := state.Revisions.Get(r, core.RevisionID(taker, svc.Revision))
	return p.replaces(old.Service) || rollout.DeclaresAddress(&desired.Spec, old.Route)
}

// hasVolumeData reports whether a volume of a service exists on a node.
func hasVolumeData(r state.Reader, service string) bool {
	for _, volume := range state.Volumes.By(r, state.ByService, service) {
		if volume.Exists() {
			return true
		}
	}
	return false
}

// warnOfSmoke says that smoke checks cannot run if they need a route that replaces another one.
func (p *Proposal) warnOfSmoke(r state.Reader, claim spec.OwnedRoute) {
	isChecked := func(check core.SmokeCheck) bool { return check.Route == claim.Route.Name }
	if s := p.desiredSpec(r, claim.Service); s != nil && slices.ContainsFunc(s.Rollout.Smoke, isChecked) {
		p.warn(claim.Service, noSmokeWarning, claim.Route.Name)
	}
}

// Order returns the indexes of the services in the order in which their rollouts must begin. Those that give an address
// away are last, so that their planners find the service to wait for.
func (p *Proposal) Order() []int {
	var first, last []int
	for i := range p.Services {
		if slices.Contains(p.givers, p.Services[i].Name) {
			last = append(last, i)
		} else {
			first = append(first, i)
		}
	}
	return append(first, last...)
}
