package addresses

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/plugins/traffic/keepalived/vrrp"
)

// joinDelay is how long a new member waits. It would become a second holder until the first one has it as a peer.
const joinDelay = 5 * time.Second

// situation is what the state says about the addresses of one node.
type situation struct {
	addresses  []vrrp.Address
	probes     []vrrp.Probe
	isDrained  bool
	isBehind   bool // a peer has a newer route
	hasOutcast bool // a peer should not hold an address, and cannot be told so
}

func assess(r state.Reader, node string, now time.Time) situation {
	member, _ := state.Members.Get(r, node)
	if member.State != core.MemberActive || now.Sub(member.Joined).Abs() < joinDelay {
		return situation{}
	}
	s := situation{isDrained: member.Drain != nil}
	peers := map[string]bool{}
	for _, address := range state.Addresses.All(r) {
		all := state.AddressPeers(r, address.IP)
		own := slices.IndexFunc(all, func(p state.AddressPeer) bool { return p.Node == node })
		if own < 0 || address.Paused != "" {
			continue
		}
		var ips []netip.Addr
		for _, peer := range all {
			peers[peer.Node] = true
			ips = append(ips, peer.Subnet.Addr())
		}
		ip, _ := netip.ParseAddr(address.IP) // it has peers, so it is valid
		for _, removed := range removedIn(r, all[own].Subnet) {
			if removed != ip && !slices.Contains(ips, removed) {
				ips, s.hasOutcast = append(ips, removed), true
			}
		}
		s.addresses = append(s.addresses, vrrp.Address{
			IP: ip, RouterID: address.RouterID, Source: all[own].Subnet.Addr(), Peers: slices.Delete(ips, own, own+1),
		})
	}
	if len(s.addresses) == 0 {
		return situation{}
	}
	behind := behindAmong(r, peers)
	s.probes, s.isBehind = probesOf(r, node), behind[node]
	for peer := range peers {
		status, _ := state.NodeStatuses.Get(r, peer)
		if status.State == core.NodeDown || status.State == core.NodeUnreachable && behind[peer] {
			s.hasOutcast = true
		}
	}
	status, _ := state.NodeStatuses.Get(r, node)
	if status.State == core.NodeDown || status.State == core.NodeUnreachable {
		s.hasOutcast = false // it is one itself
	}
	return s
}

// removedIn returns the IPs of removed members in a subnet. One that was cut off at its removal still runs keepalived,
// and would become a second holder if it did not hear the first.
func removedIn(r state.Reader, subnet netip.Prefix) (ips []netip.Addr) {
	for _, m := range state.Members.All(r) {
		address, _ := netip.ParseAddrPort(m.Address)
		if m.State == core.MemberRemoved && subnet.Contains(address.Addr()) {
			ips = append(ips, address.Addr())
		}
	}
	return ips
}

// behindAmong returns the nodes that lack a generation of a route which another of them serves.
func behindAmong(r state.Reader, nodes map[string]bool) map[string]bool {
	behind := map[string]bool{}
	for name, route := range state.Routes.All(r) {
		if route.Removed || !route.Spec.ListensEverywhere() {
			continue
		}
		served, newest := map[string]uint64{}, uint64(0)
		for _, status := range state.RouteStatuses.By(r, state.ByParent, name) {
			if nodes[status.Node] && status.Failure == "" && !isShared(r, &status) {
				served[status.Node], newest = max(served[status.Node], status.Generation), max(newest, status.Generation)
			}
		}
		for node := range nodes {
			behind[node] = behind[node] || served[node] < newest
		}
	}
	return behind
}

// isShared reports whether a status is that of a data plane outside of the node.
func isShared(r state.Reader, status *core.RouteStatus) bool {
	return state.Leases.Seq(r, core.LeaseID(core.DriverTraffic, status.Driver, status.Target)) != 0
}

// probesOf returns one listener of each data plane of a node. It prefers HTTP, which also shows a proxy that hangs.
func probesOf(r state.Reader, node string) []vrrp.Probe {
	byTarget := map[string]vrrp.Probe{}
	for _, status := range state.RouteStatuses.By(r, state.ByNode, node) {
		route, exists := state.Routes.Get(r, status.Route)
		if !exists || route.Removed || status.Generation == 0 || !route.Spec.ListensEverywhere() || isShared(r, &status) {
			continue
		}
		host, port, _ := net.SplitHostPort(route.Spec.Listen)
		loopback := "127.0.0.1"
		if host == "::" {
			loopback = "::1"
		}
		address, err := netip.ParseAddrPort(net.JoinHostPort(loopback, port))
		next := vrrp.Probe{Address: address, HTTP: route.Spec.Protocol == core.ProtocolHTTP}
		target := status.Driver + "/" + status.Target
		chosen, has := byTarget[target]
		if err == nil && (!has || compareProbes(next, chosen) < 0) {
			byTarget[target] = next
		}
	}
	return slices.SortedFunc(maps.Values(byTarget), compareProbes)
}

func compareProbes(a, b vrrp.Probe) int {
	switch {
	case a.HTTP == b.HTTP:
		return a.Address.Compare(b.Address)
	case a.HTTP:
		return -1
	}
	return 1
}
