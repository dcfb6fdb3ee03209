package admission

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// lostGuards names the routes of a service whose requests lose a guard: the route loses it, or another route gets them.
func lostGuards(r state.Reader, service string, next specsAfter) (effects []string) {
	guarded := slices.DeleteFunc(slices.Clone(servingSpec(r, service).Routes), func(route core.RouteSpec) bool {
		return route.IsRedirect() || len(guardsLost(&route, &core.RouteSpec{})) == 0
	})
	if len(guarded) == 0 {
		return nil
	}

	before, after := routesWith(r, nil), routesWith(r, next)
	for _, old := range guarded {
		for _, heir := range after {
			lost := guardsLost(&old, &heir)
			if len(lost) == 0 || heir.Name != old.Name && !getsRequests(&old, &heir, before, after) {
				continue
			}

			effect := fmt.Sprintf("route %s loses %s", old.BlockName(), english.And(lost))
			if heir.BlockName() != old.BlockName() {
				effect = fmt.Sprintf("requests of route %s go to %s, without %s",
					old.BlockName(), describeHeir(&heir, next[service]), english.And(lost))
			}
			if !slices.Contains(effects, effect) {
				effects = append(effects, effect)
			}
		}
	}
	return effects
}

// describeHeir names a route only if it is in the spec, because the caller may have no right to see other services.
func describeHeir(heir *core.RouteSpec, spec *core.Spec) string {
	if slices.ContainsFunc(spec.Routes, func(own core.RouteSpec) bool { return own.Name == heir.Name }) {
		return "route " + heir.BlockName()
	}
	return "a route of another service"
}

// routesWith returns the routes of all services after a change.
func routesWith(r state.Reader, next specsAfter) (routes []core.RouteSpec) {
	for name, svc := range state.Services.All(r) {
		if next[name] == nil && !svc.Deleting {
			routes = append(routes, servingSpec(r, name).Routes...)
		}
	}
	for _, spec := range next {
		routes = append(routes, spec.Routes...)
	}

	slices.SortFunc(routes, func(a, b core.RouteSpec) int { return strings.Compare(a.Name, b.Name) })
	return routes
}

// getsRequests reports whether a request that old serves among the routes before goes to heir among those after.
func getsRequests(old, heir *core.RouteSpec, before, after []core.RouteSpec) bool {
	request := *old // the broadest one that both can match
	if hostRank(heir) > hostRank(old) {
		request.Host = heir.Host
	}
	if len(heir.Path) > len(old.Path) {
		request.Path = heir.Path
	}
	return serves(heir, &request, after) && serves(old, &request, before)
}

// serves reports whether a route is the best of all for a request: by its host, and then by its path.
func serves(route, request *core.RouteSpec, all []core.RouteSpec) bool {
	return matches(route, request) && !slices.ContainsFunc(all, func(other core.RouteSpec) bool {
		ahead := hostRank(&other) - hostRank(route)
		isBetter := ahead > 0 || ahead == 0 && len(other.Path) > len(route.Path)
		return isBetter && other.Listen == route.Listen && matches(&other, request)
	})
}

// matches reports whether a route accepts requests for the port, the host and the path of another one.
func matches(route, request *core.RouteSpec) bool {
	listener, other := core.RouteSpec{Listen: route.Listen}, core.RouteSpec{Listen: request.Listen}
	hasHost := slices.Contains([]string{"", request.Host, core.WildcardOf(request.Host)}, route.Host)
	hasPath := strings.HasPrefix(request.Path+"/", strings.TrimSuffix(route.Path, "/")+"/")
	return hasHost && hasPath && listener.HasAddressOf(&other)
}

func hostRank(route *core.RouteSpec) int {
	switch {
	case route.Host == "":
		return 0
	case route.HasWildcard():
		return 1
	}
	return 2
}

// guardsLost returns the guards of old that heir lacks.
func guardsLost(old, heir *core.RouteSpec) (lost []string) {
	if heir.IsRedirect() {
		return nil // no request reaches an instance
	}

	var had, has core.Filters
	if old.Filters != nil {
		had = *old.Filters
	}
	if heir.Filters != nil {
		has = *heir.Filters
	}

	if allowsMore(had.Allow, has.Allow) {
		lost = append(lost, "its limit to clients from "+english.Some(had.Allow, 3)+" (allow)")
	}
	if had.BasicAuth != nil && has.BasicAuth == nil {
		lost = append(lost, "basic_auth")
	}
	if had.ForwardAuth != nil && has.ForwardAuth == nil {
		lost = append(lost, "forward_auth")
	}
	if had.RateLimit != nil && has.RateLimit == nil {
		lost = append(lost, "rate_limit")
	}
	if old.TLS != nil && heir.TLS == nil {
		lost = append(lost, "tls")
	}
	return lost
}

// allowsMore reports whether a list of networks has one outside of an earlier list. An empty list allows all.
func allowsMore(before, after []string) bool {
	if len(before) == 0 || len(after) == 0 {
		return len(before) > 0
	}

	return slices.ContainsFunc(after, func(text string) bool {
		inner, _ := netip.ParsePrefix(text) // no network contains an invalid one
		return !slices.Contains(before, text) && !slices.ContainsFunc(before, func(text string) bool {
			outer, _ := netip.ParsePrefix(text)
			return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
		})
	})
}

// reopenedRoutes names the addresses at which a service answers again.
func reopenedRoutes(before, after *core.Spec) (effects []string) {
	for _, route := range after.Routes {
		isOpen := func(old core.RouteSpec) bool { return old.Listen == route.Listen && matches(&old, &route) }
		if !slices.ContainsFunc(before.Routes, isOpen) {
			address := strings.TrimSpace(route.Listen + " " + route.Host + route.Path)
			effects = append(effects, fmt.Sprintf("route %s answers at %s again", route.BlockName(), address))
		}
	}
	return effects
}

// newCallers says which services allow_from does not keep out any more.
func newCallers(before, after *core.Spec) []string {
	if before.AllowFrom == nil {
		return nil
	}
	if after.AllowFrom == nil {
		return []string{"it loses allow_from: every service may call it"}
	}

	added := slices.DeleteFunc(slices.Clone(after.AllowFrom), func(caller string) bool {
		return slices.Contains(before.AllowFrom, caller)
	})
	if len(added) == 0 {
		return nil
	}
	return []string{english.Some(added, 3) + " may call it, too (allow_from)"}
}

// olderSecrets names the secrets that get an earlier value, which may be a password that was changed for a reason.
func olderSecrets(before, after *core.Spec) (effects []string) {
	for _, had := range before.Secrets {
		for _, pin := range after.Secrets {
			if pin.Name == had.Name && pin.Number > 0 && pin.Number < had.Number {
				effects = append(effects, fmt.Sprintf("secret %s returns from value %d to the earlier value %d",
					pin.Name, had.Number, pin.Number))
			}
		}
	}
	return effects
}
