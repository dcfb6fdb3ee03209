package spec

import "github.com/instarhq/instar/core"

// RouteTable finds conflicts between the routes of many services. A lookup does not take longer when many routes share
// a listener. The zero value is empty.
type RouteTable struct {
	listeners map[string][]*listener // by driver and port
}

// OwnedRoute is a route with the service that declares it.
type OwnedRoute struct {
	Service string
	Route   *core.RouteSpec
}

// listener has routes that differ only in the requests that they match.
type listener struct {
	routes []OwnedRoute // one route for each of at most two services
	taken  map[requests][]OwnedRoute
}

// requests are the requests that a route matches.
type requests struct{ host, path string }

// Add adds a route of a service.
func (t *RouteTable) Add(service string, route *core.RouteSpec) {
	owned := OwnedRoute{service, route}
	if t.listeners == nil {
		t.listeners = map[string][]*listener{}
	}
	key := portKey(route)
	var at *listener
	for _, l := range t.listeners[key] {
		if alike(l.routes[0].Route, route) {
			at = l
			break
		}
	}
	if at == nil {
		at = &listener{taken: map[requests][]OwnedRoute{}}
		t.listeners[key] = append(t.listeners[key], at)
	}
	if len(at.routes) == 0 || len(at.routes) == 1 && at.routes[0].Service != service {
		at.routes = append(at.routes, owned)
	}
	takes := requests{route.Host, route.Path}
	at.taken[takes] = append(at.taken[takes], owned)
}

// Conflict returns a route that conflicts with route, and the reason, or "" if there is none. It ignores routes of the
// service except.
func (t *RouteTable) Conflict(route *core.RouteSpec, except string) (OwnedRoute, string) {
	for _, l := range t.listeners[portKey(route)] {
		for _, some := range [][]OwnedRoute{l.taken[requests{route.Host, route.Path}], l.routes} {
			for _, other := range some {
				if other.Service == except {
					continue
				}
				if why := RouteConflict(other.Route, route); why != "" {
					return other, why
				}
				break // the others have the same listener and requests
			}
		}
	}
	return OwnedRoute{}, ""
}

// portKey is the same for all routes that can conflict.
func portKey(r *core.RouteSpec) string {
	port, _ := listenPort(r.Listen)
	return r.Driver + "\x00" + port
}

// alike reports whether two routes on one port differ, for RouteConflict, only in the requests that they match.
func alike(a, b *core.RouteSpec) bool {
	return a.Target == b.Target && a.Listen == b.Listen && a.Protocol == b.Protocol && (a.TLS == nil) == (b.TLS == nil)
}
