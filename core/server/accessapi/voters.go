package accessapi

import (
	"net"
	"net/netip"
	"net/url"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Voter is a member at which a client can go on when its node fails.
type Voter struct {
	Node      string   `json:"node"`
	Addresses []string `json:"addresses,omitempty" doc:"Where it may serve the API; check that the certificate names the node"`
}

func listVoters(v *state.View) (voters []Voter) {
	for name, m := range state.Members.All(v) {
		if m.Role == core.RoleVoter && m.State != core.MemberRemoved {
			voters = append(voters, Voter{Node: name, Addresses: apiAddresses(v, name)})
		}
	}
	return voters
}

// apiAddresses returns the address that a node has published, and those of its other network cards: users often cannot
// reach the network of the cluster.
func apiAddresses(v *state.View, name string) []string {
	node, _ := state.Nodes.Get(v, name)
	api, err := url.Parse(node.API)
	if node.API == "" || err != nil {
		return nil
	}

	addresses := []string{node.API}
	for _, subnet := range node.Subnets {
		own, err := netip.ParsePrefix(subnet)
		address := "https://" + net.JoinHostPort(own.Addr().String(), api.Port())
		if err == nil && !slices.Contains(addresses, address) && hasNeighbour(v, own) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// hasNeighbour reports whether a node has another address in a subnet. That leaves out the bridges of containers, where
// each machine has the same.
func hasNeighbour(v *state.View, own netip.Prefix) bool {
	for _, node := range state.Nodes.All(v) {
		for _, subnet := range node.Subnets {
			if other, err := netip.ParsePrefix(subnet); err == nil && other != own && other.Masked() == own.Masked() {
				return true
			}
		}
	}
	return false
}
