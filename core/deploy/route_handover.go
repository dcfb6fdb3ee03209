package deploy

import (
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// hostPath is the part of an address that routes on one listener differ in.
type hostPath struct{ host, path string }

// handOver returns the current routes without those whose address goes to another service in this change, or has gone there before.
// core/decide/rollout passes the address on at the switch.
func handOver(r state.Reader, p *proposal, claims, current []spec.OwnedRoute) (kept []spec.OwnedRoute, err error) {
	claimed := map[hostPath][]spec.OwnedRoute{}
	for _, claim := range claims {
		at := hostPath{claim.Route.Host, claim.Route.Path}
		claimed[at] = append(claimed[at], claim)
	}
	takers := map[string]bool{}
	for _, old := range current {
		rivals := slices.DeleteFunc(slices.Clone(claimed[hostPath{old.Route.Host, old.Route.Path}]), func(claim spec.OwnedRoute) bool {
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
		return nil, core.Errorf(core.CodeConflict, "service %q would give an address away and take another one over in one change", p.givers[i]).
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

// isGiven reports whether a service gives the address of a route to a service that claims it: in this change, or in an earlier one
// whose rollouts are still in progress. A service that its source prunes gives all its addresses, unless it has data: its clients
// would reach a service without that (I11).
func isGiven(r state.Reader, p *proposal, old spec.OwnedRoute, taker string) bool {
	isPruned := slices.Contains(p.prunes, old.Service) || state.AwaitsPrune(r, old.Service)
	if isPruned && !p.replaces(old.Service) && !hasVolumeData(r, old.Service) {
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
func (p *proposal) warnOfSmoke(r state.Reader, claim spec.OwnedRoute) {
	isChecked := func(check core.SmokeCheck) bool { return check.Route == claim.Route.Name }
	if s := p.desiredSpec(r, claim.Service); s != nil && slices.ContainsFunc(s.Rollout.Smoke, isChecked) {
		p.warn(claim.Service, "its smoke checks do not run in this rollout: route %s gets its address only at the switch", claim.Route.Name)
	}
}

// order returns the indexes of the services in the order in which their rollouts must begin. Those that give an address away are last,
// so that their planners find the service to wait for.
func (p *proposal) order() []int {
	var first, last []int
	for i := range p.services {
		if slices.Contains(p.givers, p.services[i].name) {
			last = append(last, i)
		} else {
			first = append(first, i)
		}
	}
	return append(first, last...)
}
