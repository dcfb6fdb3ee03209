package state

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// ManagedRoutes returns the routes with a certificate from a certificate authority. It includes the future routes of
// running rollouts. A route that uses the certificate of a wildcard has the Host and the TLS of that.
func ManagedRoutes(r Reader) []core.RouteSpec {
	routes := declaredManagedRoutes(r)
	wildcards := slices.DeleteFunc(slices.Clone(routes), func(s core.RouteSpec) bool { return !s.HasWildcard() })
	for i := range routes {
		if w := findWildcard(wildcards, &routes[i]); w != nil && canUseWildcard(r, routes[i].Host) {
			routes[i].Host, routes[i].TLS = w.Host, w.TLS
		}
	}
	return routes
}

// CertificateHost returns the host whose certificate a route uses: its own, or a wildcard. Authorities limit the
// certificates of a domain, and each copy of an environment has a new host.
func CertificateHost(r Reader, route *core.RouteSpec) string {
	if canUseWildcard(r, route.Host) && findWildcard(declaredManagedRoutes(r), route) != nil {
		return core.WildcardOf(route.Host)
	}
	return route.Host
}

// canUseWildcard reports whether a certificate has been issued for the wildcard of a host, and none for the host. Nodes
// of an older level would wait for one of the host.
func canUseWildcard(r Reader, host string) bool {
	own, _ := Certificates.Get(r, host)
	wildcard, _ := Certificates.Get(r, core.WildcardOf(host))
	return own.Value == 0 && wildcard.Value != 0 && HasLevel(r, core.LevelWhole)
}

// findWildcard returns the route for the wildcard of a route's host. It must be on all targets of that route, so that
// no further node gets its private key.
func findWildcard(among []core.RouteSpec, route *core.RouteSpec) *core.RouteSpec {
	for i := range among {
		if w := &among[i]; w.Host == core.WildcardOf(route.Host) && w.IsCarriedBy(route.Driver, route.Target) {
			return w
		}
	}
	return nil
}

func declaredManagedRoutes(r Reader) []core.RouteSpec {
	var found []core.RouteSpec
	add := func(route *core.RouteSpec) {
		if route.TLS.IsManaged() {
			found = append(found, *route)
		}
	}
	for _, route := range Routes.All(r) {
		if !route.Removed {
			add(&route.Spec)
		}
	}
	for name, service := range Services.All(r) {
		latest, ok := Rollouts.Get(r, core.RolloutID(name, service.Rollouts))
		if !ok || latest.Phase.Over() || service.Deleting {
			continue
		}
		revision, _ := Revisions.Get(r, core.RevisionID(name, latest.To))
		for i := range revision.Spec.Routes {
			add(&revision.Spec.Routes[i])
		}
	}
	return found
}

// CertificateRoutes returns the sorted names of the routes that use the certificate for a host.
func CertificateRoutes(r Reader, host string) []string {
	var names []string
	for _, route := range ManagedRoutes(r) {
		if route.Host == host {
			names = append(names, route.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// CertificateView returns a certificate with the routes that use it.
func CertificateView(r Reader, c core.HostCertificate) core.HostCertificateView {
	c.Challenges = nil // only the traffic nodes need them
	return core.HostCertificateView{Certificate: c, Routes: CertificateRoutes(r, c.Host)}
}
