package core

// KindAddress is the kind of an Address, by name.
const KindAddress Kind = "address"

// DeclaredAddress is a floating address in a Set.
type DeclaredAddress struct {
	Name string `json:"name"`
	IP   string `json:"ip"`
	// RouterID distinguishes the address from those of other programs that speak VRRP; 0: instar chooses it.
	RouterID int `json:"router_id,omitempty"`
}

// Address is a floating address: an IP that one node holds, and that another takes when this one fails. The nodes agree
// on the holder by VRRP, so the store does not have it. Since level 10.
type Address struct {
	Format   int    `json:"format"`
	Name     string `json:"name"`
	IP       string `json:"ip"`
	RouterID int    `json:"router_id"`
	// Paused says why no node takes the IP since a restore of the cluster; empty: one does. Since level 11.
	Paused string `json:"paused,omitempty"`
}

// AddressPlan is what applying would do with one address.
type AddressPlan struct {
	Address  string   `json:"address"`
	IP       string   `json:"ip"`
	Action   Action   `json:"action"`
	Nodes    []string `json:"nodes,omitempty"` // that can hold it
	Diff     []Diff   `json:"diff,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// AddressView is an address with what the machines say about it now.
type AddressView struct {
	Address     Address  `json:"address"`
	Holders     []string `json:"holders"`               // the nodes that have it on an interface; there must be one
	Nodes       []string `json:"nodes"`                 // that can hold it
	Unreachable []string `json:"unreachable,omitempty"` // those of Nodes whose instard does not answer
	// Unable are the other Nodes that have not reported a working keepalived, and so may not take the address.
	Unable []string `json:"unable,omitempty"`
}

// AddressCheck is what a node finds out about an IP before it becomes a floating address.
type AddressCheck struct {
	Unable string `json:"unable,omitempty"`  // why the node cannot hold addresses, with the remedy
	UsedBy string `json:"used_by,omitempty"` // the machine that has the IP already
	API    bool   `json:"api,omitempty"`     // the node would serve the API at the IP
}
