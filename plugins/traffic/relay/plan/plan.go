// Package plan has the types that instard and the relay driver exchange. It imports only the standard library, so that
// the daemon does not need the driver's packages.
package plan

import "strings"

// The relay is the traffic target Target of the driver Driver. It has one route with the id Route.
const (
	Driver = "relay"
	Target = "cluster"
	Route  = "relay"
	// Inlet is the id of an endpoint in observations: its address is where other members connect.
	Inlet = "members"
)

// unreachedPrefix begins the ids of endpoints that stand for an unreachable relay. The ids of instances differ: they
// contain a space.
const unreachedPrefix = "unreached/"

// UnreachedID is the id of the endpoint whose reason says why a node's relay is unreachable.
func UnreachedID(node string) string { return unreachedPrefix + node }

// PortAnswers is the address of an UnreachedID whose port accepts connections at least sometimes, so that no firewall
// is to blame.
const PortAnswers = "answers"

// ParseUnreached returns the node of an UnreachedID.
func ParseUnreached(id string) (node string, ok bool) { return strings.CutPrefix(id, unreachedPrefix) }

// CertificateRefused is in the reason of an UnreachedID if the relays reach each other, but one refuses the other's
// certificate. Nodes store that reason, and a relay may be of another version than instard, so the text must stay.
const CertificateRefused = "a certificate is refused"

// IsCertificateRefused reports whether a reason has CertificateRefused.
func IsCertificateRefused(reason string) bool { return strings.Contains(reason, CertificateRefused) }

// Settings are the configuration of the target.
type Settings struct {
	Identity string `json:"identity"` // directory with the node's certificate and key, and the cluster's CA
	Listen   string `json:"listen"`   // address for the relays of other members
}

// Plan is the desired state of a relay. It is the config of the relay's route.
type Plan struct {
	Members map[string]Member `json:"members,omitempty"` // the other members, by the node's name
	Revoked []string          `json:"revoked,omitempty"` // serial numbers of certificates that are refused
	Serves  []Endpoint        `json:"serves,omitempty"`  // instances of this node that other members may connect to
	Reaches []Endpoint        `json:"reaches,omitempty"` // instances of other nodes that this node's proxies connect to
	// Urgent has the ids of those Reaches whose connections are closed a second after their machine has vanished.
	Urgent []string `json:"urgent,omitempty"`
	// Recovering is true after the cluster was restored, while members may still have certificates of the former CA.
	Recovering bool `json:"recovering,omitempty"`
}

// Member is another member of the cluster.
type Member struct {
	Relay string `json:"relay,omitempty"` // address of its relay; empty if it has none
	// Away is true if the cluster knows already that the node is unreachable. Its relay is then not reported as a
	// problem.
	Away bool `json:"away,omitempty"`
}

// Endpoint is a port of an instance that listens on the loopback interface of its node.
type Endpoint struct {
	Instance string `json:"instance"`
	Address  string `json:"address"`        // on the instance's node
	Node     string `json:"node,omitempty"` // empty: this node
}

// ID is the id of the endpoint in observations. It has the port, because an instance may have several.
func (e Endpoint) ID() string { return e.Instance + " " + e.Address }

// ParseID parses an ID. The result has no node.
func ParseID(id string) (Endpoint, bool) {
	instance, address, ok := strings.Cut(id, " ")
	return Endpoint{Instance: instance, Address: address}, ok
}
