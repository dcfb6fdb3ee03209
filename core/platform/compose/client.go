package compose

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/instarhq/instar/core"
)

// Behind a route, all clients have the address of the bridge, which is a private one. The engine keeps their addresses.

// trustingPorts are those at which programs usually trust clients by their address.
var trustingPorts = []int{
	25, 465, 587, 2525, 110, 143, 993, 995, 4190, // mail
	53, 853, // DNS
	1080, 3128, 8118, 9050, // forward proxies
}

// isOpen reports whether clients of other machines can reach a published port.
func isOpen(p types.ServicePortConfig) bool { return !net.ParseIP(p.HostIP).IsLoopback() }

// keepsClients reports whether the engine publishes a port, so that the program sees the addresses of its clients.
func (s *service) keepsClients(p types.ServicePortConfig) bool {
	own := spanOf(p)
	isChosen := slices.ContainsFunc(s.published, func(entry string) bool {
		return strings.TrimSuffix(entry, "/tcp")+"/tcp" == own.String()
	})
	isTrusting := slices.Contains(trustingPorts, own.inner) || slices.Contains(trustingPorts, own.outside)
	return isChosen || isTrusting && isOpen(p) && !s.hasReplicas()
}

// noteClientAddress warns of the route of an open port. published are the ports of the service without a route.
func (c *converter) noteClientAddress(s *service, route string, p types.ServicePortConfig, published []span) {
	entries := each(append(slices.Clip(published), spanOf(p)), func(s span) string { return quote(s.String()) })
	keep := fmt.Sprintf("`compute \"docker\" { publish = [%s] }` keeps the address, and ", strings.Join(entries, ", "))
	where := fmt.Sprintf("In service %q of %s", s.name, OverlayFile)
	switch {
	case s.hasReplicas():
		keep = "" // only one container can have the port
	case !c.IsSource:
		keep = "publish in place of the route keeps the address, and "
	}
	if !c.IsSource {
		where = "In the declaration"
	}

	// The first plan has said it.
	if slices.ContainsFunc(c.Existing[s.name].Routes, func(r core.RouteSpec) bool { return r.BlockName() == route }) {
		return
	}
	c.note(s.key("ports", fmt.Sprint(p.Target)), "rules by address inside the container see only a private one. "+
		"%s, %s`route %q { allow = [\"10.0.0.0/8\"] }` guards the route", where, keep, route)
	last := &c.result.Notes[len(c.result.Notes)-1]
	last.route, last.kind = route, last.Text // each has its own remedy
}
