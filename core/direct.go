package core

import (
	"slices"
	"strings"
	"time"
)

// Preference says which instances of a pool get its requests while they accept connections.
type Preference string

// PreferNode prefers the instances on the node at which a request arrives.
const PreferNode Preference = "node"

// DirectNetwork is what a node tells the others for direct ports.
type DirectNetwork struct {
	// IP is its address in the cluster. A node without a cluster has 127.0.0.1.
	IP string `json:"ip,omitempty"`
	// Source is the address from which its programs connect to other nodes, if that is not IP.
	Source string `json:"source,omitempty"`
	// Lack says why the node cannot take part; empty: it can.
	Lack string `json:"lack,omitempty"`
	// Gap is when the node has last found its direct ports or projects without their rules; zero: never.
	Gap time.Time `json:"gap,omitzero"`
}

// NodeAddressValue is the name of the placeholder for DirectNetwork.IP. The agent of the instance's node replaces it.
const NodeAddressValue = "instance.node_address"

// ReplaceNodeAddress replaces the placeholder of NodeAddressValue in a text. $${ is a literal ${, and stays.
func ReplaceNodeAddress(text, address string) string {
	return strings.NewReplacer("$${", "$${", "${"+NodeAddressValue+"}", address).Replace(text)
}

// HasDirectPort reports whether one of the ports is direct.
func (s *Spec) HasDirectPort() bool {
	return slices.ContainsFunc(s.Ports, func(p Port) bool { return p.Direct })
}

// PortNamed returns a port; zero if the spec does not have it.
func (s *Spec) PortNamed(name string) Port {
	for _, p := range s.Ports {
		if p.Name == name {
			return p
		}
	}
	return Port{}
}

// IsDirectRoute reports whether the clients of a route may reach a process of their node without a proxy.
func (s *Spec) IsDirectRoute(r *RouteSpec) bool {
	isLocalTCP := r.Protocol == ProtocolTCP && r.Prefer == PreferNode
	return isLocalTCP && r.Link == nil && s.PortNamed(r.Port).Direct
}
