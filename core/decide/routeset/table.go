// Package routeset reasons about the requests that sets of routes get: which route wins, how revisions with different
// routes share one data plane, and which routes a preview or a copy of an environment needs.
package routeset

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// request stands for all requests that the routes in question cannot tell apart. An empty host or target is one that no
// route names, and a wildcard is a host that only the wildcard matches.
type request struct {
	site
	target, path string
}

// site is a host at a listener.
type site struct{ driver, listen, host string }

func siteOf(r *core.RouteSpec) site { return site{r.Driver, r.Listen, r.Host} }

// table has the routes of listeners. It has no links.
type table map[site][]*core.RouteSpec

func newTable(sets ...[]core.RouteSpec) table {
	t := table{}
	for _, routes := range sets {
		for i := range routes {
			if r := &routes[i]; r.Link == nil {
				t[siteOf(r)] = append(t[siteOf(r)], r)
			}
		}
	}
	return t
}

// find returns the route that gets a request, as traffic drivers choose it, or nil.
func (t table) find(q request) (found *core.RouteSpec) {
	for _, host := range MatchingHosts(q.host) {
		for _, r := range t[site{q.driver, q.listen, host}] {
			matches := (r.Target == "" || r.Target == q.target) && IsBelow(q.path, r.Path)
			if matches && (found == nil || len(r.Path) > len(found.Path)) {
				found = r
			}
		}
		if found != nil {
			break
		}
	}
	return found
}

// listRequests returns one request of each kind that some routes distinguish.
func listRequests(routes []core.RouteSpec) (requests []request) {
	var targets []string
	for i := range routes {
		if routes[i].Link == nil && !slices.Contains(targets, routes[i].Target) {
			targets = append(targets, routes[i].Target)
		}
	}

	t, seen := newTable(routes), map[site]bool{}
	for i := range routes {
		at := siteOf(&routes[i])
		if seen[at] {
			continue
		}
		seen[at] = true

		for _, host := range MatchingHosts(at.host) {
			for _, r := range t[site{at.driver, at.listen, host}] {
				for _, target := range targets {
					requests = append(requests, request{at, target, r.Path})
				}
			}
		}
	}
	return requests
}

// MatchingHosts returns the hosts of the routes that can get the requests for a host, by precedence.
func MatchingHosts(host string) []string {
	return slices.Compact([]string{host, core.WildcardOf(host), ""})
}

// IsBelow reports whether a route with the path prefix matches a path.
func IsBelow(path, prefix string) bool {
	rest, found := strings.CutPrefix(path, prefix)
	return found && (rest == "" || rest[0] == '/')
}

// Shadows reports whether a route gets requests that the wider route matches, too.
func Shadows(route, wider *core.RouteSpec) bool {
	switch {
	case !shareListener(route, wider):
		return false
	case route.Host == wider.Host:
		return route.Path != wider.Path && IsBelow(route.Path, wider.Path)
	}
	pathsMeet := IsBelow(route.Path, wider.Path) || IsBelow(wider.Path, route.Path)
	return pathsMeet && slices.Contains(MatchingHosts(route.Host), wider.Host)
}

func shareListener(a, b *core.RouteSpec) bool {
	targetsMeet := a.Target == b.Target || a.Target == "" || b.Target == ""
	return a.Listen == b.Listen && a.Driver == b.Driver && targetsMeet
}

// named returns the route with a name, or nil.
func named(routes []core.RouteSpec, name string) *core.RouteSpec {
	for i := range routes {
		if routes[i].Name == name {
			return &routes[i]
		}
	}
	return nil
}
