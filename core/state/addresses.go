package state

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// AddressPeer is a node with a data plane in the subnet of a floating address.
type AddressPeer struct {
	Node   string
	Subnet netip.Prefix // with the node's own IP
	Active bool         // false: it leaves the cluster or was removed, but its machine may still run
}

// AddressPeers returns the peers for an IP, sorted by name.
func AddressPeers(r Reader, ip string) []AddressPeer {
	floating, _ := netip.ParseAddr(ip) // no subnet contains an invalid one
	var peers []AddressPeer
	for name, node := range Nodes.All(r) {
		member, isMember := Members.Get(r, name)
		// Each new or ended machine of a pool would change the configuration of keepalived on all peers.
		if !isMember || member.Pool != "" || !slices.ContainsFunc(node.Targets, isDataPlane) {
			continue
		}
		for _, text := range node.Subnets {
			subnet, _ := netip.ParsePrefix(text)
			if subnet.Contains(floating) {
				peers = append(peers, AddressPeer{name, subnet, member.State == core.MemberActive})
				break
			}
		}
	}
	slices.SortFunc(peers, func(a, b AddressPeer) int { return strings.Compare(a.Node, b.Node) })
	return peers
}

// isDataPlane also counts a target whose driver has not told its scope yet, so that a restart changes no peers.
func isDataPlane(t core.Target) bool {
	return t.CarriesRoutes() && t.Scope != core.ScopeCluster && !core.IsLinkTarget(t.Name)
}

// AddressNodes returns the sorted names of the members that can hold an IP.
func AddressNodes(r Reader, ip string) []string {
	names := []string{}
	for _, peer := range AddressPeers(r, ip) {
		if peer.Active {
			names = append(names, peer.Node)
		}
	}
	return names
}

// AddressIPs returns the sorted IPs of all floating addresses.
func AddressIPs(r Reader) []string {
	var ips []string
	for _, address := range Addresses.All(r) {
		ips = append(ips, address.IP)
	}
	slices.Sort(ips)
	return ips
}

// StandaloneAddresses describes the addresses that a restore has given to a standalone node. It can neither hold nor
// resume them.
func StandaloneAddresses(r Reader) (views []core.AddressView) {
	for _, address := range Addresses.All(r) {
		address.Paused = ""
		views = append(views, core.AddressView{Address: address, Holders: []string{}, Nodes: []string{}})
	}
	return views
}
