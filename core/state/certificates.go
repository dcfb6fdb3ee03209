package state

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// ManagedRoutes returns the routes with a certificate from a certificate authority. It includes the future routes of
// running rollouts.
func ManagedRoutes(r Reader) []core.RouteSpec {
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
