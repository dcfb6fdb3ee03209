package routeset

import (
	"cmp"
	"net/netip"
	"reflect"
	"slices"

	"github.com/instarhq/instar/core"
)

func filtersOf(r *core.RouteSpec) core.Filters {
	if r.Filters == nil {
		return core.Filters{}
	}
	return *r.Filters
}

// guardsOf returns the settings of a route that refuse clients.
func guardsOf(r *core.RouteSpec) core.Filters {
	f := filtersOf(r)
	return core.Filters{Allow: f.Allow, RateLimit: f.RateLimit, BasicAuth: f.BasicAuth, ForwardAuth: f.ForwardAuth}
}

// IsGuarded reports whether a route refuses some clients.
func IsGuarded(r *core.RouteSpec) bool { return isRestricted(r) || filtersOf(r).RateLimit != nil }

// isRestricted reports whether a route refuses clients for who they are.
func isRestricted(r *core.RouteSpec) bool {
	f := filtersOf(r)
	return len(f.Allow) > 0 || f.BasicAuth != nil || f.ForwardAuth != nil
}

// joinGuards returns the filters of a route with the guards of another one added, or false if one route cannot have
// both. Of two rate limits, the route keeps its own.
func joinGuards(route, other *core.RouteSpec) (*core.Filters, bool) {
	if !IsGuarded(other) {
		return route.Filters, true
	}

	f, added := filtersOf(route), filtersOf(other)
	f.RateLimit = cmp.Or(f.RateLimit, added.RateLimit)
	f.BasicAuth = cmp.Or(f.BasicAuth, added.BasicAuth)
	f.ForwardAuth = cmp.Or(f.ForwardAuth, added.ForwardAuth)
	if added.BasicAuth != nil && added.BasicAuth.Secret != f.BasicAuth.Secret {
		return nil, false
	}

	// With other copy_headers, an instance would believe a header that the client has chosen.
	if added.ForwardAuth != nil && !reflect.DeepEqual(added.ForwardAuth, f.ForwardAuth) {
		return nil, false
	}

	switch {
	case len(f.Allow) == 0:
		f.Allow = added.Allow
	case len(added.Allow) > 0 && !slices.Equal(f.Allow, added.Allow):
		both := slices.Concat(networksIn(f.Allow, added.Allow), networksIn(added.Allow, f.Allow))
		slices.Sort(both)
		f.Allow = slices.Compact(both)
		return &f, len(both) > 0 // an empty list would allow all
	}
	return &f, true
}

// networksIn returns the networks that are part of one of the wider ones.
func networksIn(networks, wider []string) (inside []string) {
	outer := make([]netip.Prefix, len(wider))
	for i, text := range wider {
		outer[i], _ = netip.ParsePrefix(text) // an invalid one contains nothing
	}

	for _, text := range networks {
		n, _ := netip.ParsePrefix(text)
		if slices.ContainsFunc(outer, func(o netip.Prefix) bool { return o.Bits() <= n.Bits() && o.Contains(n.Addr()) }) {
			inside = append(inside, text)
		}
	}
	return inside
}

// Bypass is an open route that leads to the path of a guarded route, on the same port of the instances.
type Bypass struct {
	Guarded, Open *core.RouteSpec
	Path          string // that a client asks the open route for
}

// FindBypasses returns the ways around the guards of one revision.
func FindBypasses(routes []core.RouteSpec) (found []Bypass) {
	t := newTable(routes)
	for i := range routes {
		guarded := &routes[i]
		if !isRestricted(guarded) || guarded.IsRedirect() {
			continue
		}

		for j := range routes {
			open := &routes[j]
			if isRestricted(open) || open.IsRedirect() || open.Port != guarded.Port {
				continue
			}

			path := filtersOf(open).StripPrefix + innerPath(guarded)
			if t.find(request{siteOf(open), open.Target, path}) == open {
				found = append(found, Bypass{guarded, open, path})
			}
		}
	}
	return found
}

// innerPath returns the path of a route as its instances see it.
func innerPath(r *core.RouteSpec) string {
	if prefix := filtersOf(r).StripPrefix; IsBelow(r.Path, prefix) {
		return r.Path[len(prefix):]
	}
	return r.Path
}
