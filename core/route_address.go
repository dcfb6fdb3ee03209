package core

import (
	"cmp"
	"fmt"
	"strings"
)

// The address of a route is its traffic target, listener, host and path.

// DataPlaneID returns the id that drivers know the route by.
func (r *Route) DataPlaneID() string { return cmp.Or(r.PlaneID, r.Name) }

// HasAddressOf reports whether two routes match the same requests, so that one can only replace the other. Links have
// no address.
func (s *RouteSpec) HasAddressOf(other *RouteSpec) bool {
	return s.Host == other.Host && s.Path == other.Path && s.Link == nil && other.Link == nil &&
		s.Driver == other.Driver && s.Target == other.Target && listenersOverlap(s.Listen, other.Listen)
}

// Conflict returns why two routes cannot exist on the same traffic target, or "" if they can.
func (s *RouteSpec) Conflict(other *RouteSpec) string {
	switch {
	case s.Driver != other.Driver || s.Target != other.Target && s.Target != "" && other.Target != "":
	case s.Link != nil || other.Link != nil || !listenersOverlap(s.Listen, other.Listen):
	case s.Listen != other.Listen:
		return fmt.Sprintf("the listeners %s and %s overlap; use the same address in both routes", s.Listen, other.Listen)
	case s.Protocol != ProtocolHTTP || other.Protocol != ProtocolHTTP:
		return fmt.Sprintf("both listen on %s, which only http routes can share", s.Listen)
	case (s.TLS == nil) != (other.TLS == nil):
		return fmt.Sprintf("either all routes on %s must have tls, or none", s.Listen)
	case s.Host == other.Host && s.Path == other.Path:
		return fmt.Sprintf("both match the same requests on %s: change the port, host or path of one", s.Listen)
	}
	return ""
}

// ListensEverywhere reports whether a route listens on all addresses of a node, and so on the floating ones.
func (s *RouteSpec) ListensEverywhere() bool {
	colon := strings.LastIndexByte(s.Listen, ':')
	return s.Link == nil && colon >= 0 && isWildcard(s.Listen[:colon])
}

// listenersOverlap reports whether two listen addresses are equal, or have the same port and one is for all interfaces.
func listenersOverlap(a, b string) bool {
	i, j := strings.LastIndexByte(a, ':'), strings.LastIndexByte(b, ':')
	if a == b || i < 0 || j < 0 {
		return a == b
	}
	return a[i:] == b[j:] && (isWildcard(a[:i]) || isWildcard(b[:j]))
}

func isWildcard(host string) bool { return host == "" || host == "0.0.0.0" || host == "[::]" }
