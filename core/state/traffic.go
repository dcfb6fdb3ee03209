package state

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// reachability finds out whether requests that arrive at the traffic nodes can reach an instance.
type reachability struct {
	reader  Reader
	offline map[string]string      // see Standings
	partial bool                   // a node that answers cannot reach all others
	found   map[string][]core.Node // results of carriers
}

// whyUnreachable returns the reason why requests do not reach an instance; empty if they do. At least half of the nodes
// that carry a route must report that. Otherwise one node without a network would make the instances of all others
// unhealthy.
func (c *reachability) whyUnreachable(inst *core.Instance, status *core.InstanceStatus) string {
	if !c.partial || !isRelayed(status) {
		return ""
	}
	for _, route := range Routes.By(c.reader, ByService, inst.Service) {
		all := c.nodesOf(&route.Spec)
		var without []string
		why := ""
		for i := range all {
			if reason, cut := all[i].Unreached[inst.Node]; cut {
				without, why = append(without, all[i].Name), cmp.Or(why, reason)
			}
		}
		if len(without) > 0 && 2*len(without) >= len(all) {
			return fmt.Sprintf("traffic of %s does not reach it: %s", strings.Join(without, ", "), why)
		}
	}
	return ""
}

// isRelayed reports whether other nodes reach an instance only through the relay of its node.
func isRelayed(status *core.InstanceStatus) bool {
	for _, address := range status.Addresses {
		if IsLoopback(address) {
			return true
		}
	}
	return false
}

// nodesOf returns the nodes whose data planes serve a route now, sorted by name.
func (c *reachability) nodesOf(spec *core.RouteSpec) []core.Node {
	id := spec.Driver + "/" + spec.Target
	if known, ok := c.found[id]; ok {
		return known
	}
	var out []core.Node
	for name, node := range Nodes.All(c.reader) {
		if c.offline[name] == "" &&
			slices.ContainsFunc(node.Targets, func(t core.Target) bool { return c.carries(name, &t, spec) }) {
			out = append(out, node)
		}
	}
	slices.SortFunc(out, func(a, b core.Node) int { return strings.Compare(a.Name, b.Name) })
	c.found[id] = out
	return out
}

func (c *reachability) carries(node string, t *core.Target, spec *core.RouteSpec) bool {
	if t.Kind != core.DriverTraffic || !t.Healthy || !spec.IsCarriedBy(t.Driver, t.Name) {
		return false
	}
	lease, shared := Leases.Get(c.reader, core.LeaseID(core.DriverTraffic, t.Driver, t.Name))
	return !shared || lease.Node == node // only the holder's target counts
}

// IsLoopback reports whether an address, host:port, is on the loopback interface.
func IsLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.Unmap().IsLoopback()
}

// RequestsWait reports whether requests wait at a held route of a service, at a node that answers.
func RequestsWait(r Reader, service string) bool {
	for name, route := range Routes.By(r, ByService, service) {
		if route.Hold == nil {
			continue
		}
		for _, s := range RouteStatuses.By(r, ByParent, name) {
			node, known := NodeStatuses.Get(r, s.Node)
			if !s.Waiting.IsZero() && (!known || node.State == core.NodeReady) {
				return true
			}
		}
	}
	return false
}
