package deploy

import (
	"net"
	"net/netip"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// checkListenerAliases refuses a deployer a new listener that may be another team's under another spelling, such as localhost:80 for
// 127.0.0.1:80. A data plane that shares its ports would open both, and divide the connections between them (I12).
func checkListenerAliases(r state.Reader, p *proposal) error {
	if p.requester.role != core.AccessDeployer {
		return nil
	}
	current := currentRoutes(r, p)
	for _, claim := range proposedRoutes(r, p) {
		if holdsAddress(r, claim) && hasListener(r, claim.Route) {
			continue
		}
		for _, other := range current {
			if !p.mayChange(other.Service) && mayBeAliases(claim.Route, other.Route) {
				return core.Errorf(core.CodeDenied, "%s may not change the service %q, whose listener %s may be the same as %s of route %q",
					p.requester.principal, other.Service, other.Route.Listen, claim.Route.Listen, claim.Route.Name).
					WithObject(core.KindRoute, claim.Route.Name).
					WithHint("write the address in the same way, choose another port, or let an operator apply this route once")
			}
		}
	}
	return nil
}

// mayBeAliases reports whether the different listen addresses of two routes can be one socket address of a traffic target.
func mayBeAliases(a, b *core.RouteSpec) bool {
	if a.Listen == b.Listen || a.Driver != b.Driver || a.Target != b.Target && a.Target != "" && b.Target != "" {
		return false
	}
	first, port, _ := net.SplitHostPort(a.Listen) // the addresses are valid
	second, otherPort, _ := net.SplitHostPort(b.Listen)
	x, y := interfaceAddress(first), interfaceAddress(second)
	return port == otherPort && (!x.IsValid() || !y.IsValid() || x == y)
}

// interfaceAddress returns the address of the one interface that a host names. It is not valid for a name, or for all interfaces.
func interfaceAddress(host string) netip.Addr {
	address, err := netip.ParseAddr(host)
	address = address.Unmap().WithZone("")
	if err != nil || address.IsUnspecified() {
		return netip.Addr{}
	}
	return address
}
