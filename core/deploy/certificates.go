package deploy

import (
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// hasManagedCertificate reports whether instar obtains the certificate of any route of a service.
func hasManagedCertificate(s *core.Spec) bool {
	return slices.ContainsFunc(s.Routes, func(r core.RouteSpec) bool { return r.TLS.IsManaged() })
}

// checkCertificates refuses routes whose traffic driver cannot use the certificates that instar obtains.
func checkCertificates(r state.Reader, p *proposal) error {
	for s := range p.changes {
		for i := range s.spec.Routes {
			route := &s.spec.Routes[i]
			if route.TLS.IsManaged() && s.action != core.ActionScale && !can(r, core.DriverTraffic, route.Driver, sdk.CapTLS) {
				return core.Errorf(core.CodeInvalid, "route %q has tls with acme, and the traffic driver %s does not take certificates from routes", route.Name, route.Driver).
					WithObject(core.KindRoute, route.Name).WithHint("use a driver that lists the capability \"tls\" on every node: instar driver list")
			}
		}
	}
	return nil
}

// describeMissingCertificates returns a line for each certificate that a service needs and that has not been issued yet.
func describeMissingCertificates(r state.Reader, s *core.Spec) (lines []string) {
	for i := range s.Routes {
		route := &s.Routes[i]
		if !route.TLS.IsManaged() {
			continue
		}
		c, _ := state.Certificates.Get(r, route.Host)
		var line string
		switch {
		case c.Value != 0:
			continue
		case c.Failure != "":
			line = fmt.Sprintf("route %s has no certificate for %s yet: %s", route.Name, route.Host, c.Failure)
		default:
			line = fmt.Sprintf("route %s waits for a certificate for %s: the certificate authority must reach the traffic nodes by that name, at port 80, or at 443 for the challenge tls-alpn-01", route.Name, route.Host)
		}
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return lines
}
