package core

import (
	"slices"
	"strings"
)

// A route has one host. So a route block with hosts declares the route NAME+HOST for each of them, and redirect_from
// adds a route with the suffix +plain to each route of the block.

// BlockName returns the name of the block that declares the route.
func (s *RouteSpec) BlockName() string {
	name, _, _ := strings.Cut(s.Name, "+")
	return name
}

// HasWildcard reports whether the host begins with *, which matches one label.
func (s *RouteSpec) HasWildcard() bool { return strings.HasPrefix(s.Host, "*.") }

// ExampleHost returns a host of requests that the route matches; empty: any.
func (s *RouteSpec) ExampleHost() string { return strings.Replace(s.Host, "*", "instar-check", 1) }

// WildcardOf returns the wildcard that matches a host: *.b.example for a.b.example. It is empty for a single label.
func WildcardOf(host string) string {
	_, parent, found := strings.Cut(host, ".")
	if !found {
		return ""
	}
	return "*." + parent
}

// IsRedirect reports whether the route redirects all its requests.
func (s *RouteSpec) IsRedirect() bool {
	matchesAll := func(r Redirect) bool { return !r.Exact && strings.HasPrefix(s.Path+"/", r.Path+"/") }
	return s.Filters != nil && (s.Filters.HTTPSPort != 0 || slices.ContainsFunc(s.Filters.Redirects, matchesAll))
}

// MainRoutes returns one route of each block, for uses that have only one host: smoke checks, previews and copies. It
// prefers routes that reach the instances, then those without a wildcard, then the first one.
func MainRoutes(routes []RouteSpec) []RouteSpec {
	rank := func(r *RouteSpec) int {
		switch {
		case r.IsRedirect():
			return 2
		case r.HasWildcard():
			return 1
		}
		return 0
	}
	var chosen []RouteSpec
	index := map[string]int{}
	for _, route := range routes {
		i, found := index[route.BlockName()]
		if !found {
			index[route.BlockName()], chosen = len(chosen), append(chosen, route)
		} else if rank(&route) < rank(&chosen[i]) {
			chosen[i] = route
		}
	}
	return chosen
}
