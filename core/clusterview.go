package core

import (
	"slices"
	"strings"
	"time"
)

// ClusterStatus is an overview of the members: the leader, members that lag behind, and risks.
type ClusterStatus struct {
	Node      string       `json:"node"`   // the node that answers
	Origin    string       `json:"origin"` // name/cluster-id/generation of the log
	Leader    string       `json:"leader,omitempty"`
	Term      uint64       `json:"term"`
	Seq       uint64       `json:"seq"`   // the newest record that any reachable member has
	Level     int          `json:"level"` // of the stored formats; 0: a node that is a cluster of its own
	Members   []MemberView `json:"members"`
	Voters    int          `json:"voters"`
	Quorum    int          `json:"quorum"`             // how many voters must agree
	Tolerates int          `json:"tolerates"`          // how many more voters may fail now
	Recovery  *Recovery    `json:"recovery,omitempty"` // set until the recovery after a restore has ended
	Risks     []Risk       `json:"risks"`              // worst first
	// ReplacingCA is true from the beginning of the CA's replacement until the old one is not trusted any more.
	ReplacingCA bool `json:"replacing_ca,omitempty"`
	// Addresses are the floating addresses with their holders.
	Addresses []AddressView `json:"addresses,omitempty"`
}

// ClusterCheck says what the loss of each node would cost now, and how old the backups are.
type ClusterCheck struct {
	Risks []Risk `json:"risks"` // by node; those of the whole cluster come last
}

// MemberView is a member with its current state.
type MemberView struct {
	Member    Member      `json:"member"`
	Status    *NodeStatus `json:"status,omitempty"` // nil: it was always ready
	Leader    bool        `json:"leader,omitempty"`
	Voter     bool        `json:"voter"` // in Raft, now
	Reachable bool        `json:"reachable"`
	Error     string      `json:"error,omitempty"` // why it is not reachable
	Replica   *Replica    `json:"replica,omitempty"`
	Lag       uint64      `json:"lag"` // records behind
	Instances int         `json:"instances"`
	API       string      `json:"api,omitempty"`
	Expires   time.Time   `json:"expires,omitzero"` // the certificate in use, or the newest one
}

// Replica is the state of a member's copy of the log, as the member reports it.
type Replica struct {
	Node    string    `json:"node"`
	Version string    `json:"version"`
	Level   int       `json:"level"` // the newest level of stored formats that it reads
	Origin  string    `json:"origin"`
	State   string    `json:"state"` // in Raft: leader, follower, candidate
	Term    uint64    `json:"term"`
	Leader  string    `json:"leader,omitempty"`
	Seq     uint64    `json:"seq"`
	Started time.Time `json:"started"`
	Expires time.Time `json:"expires,omitzero"` // its certificate
	CA      bool      `json:"ca"`               // it has the CA's key
	Clock   time.Time `json:"clock,omitzero"`   // what the clock of its machine shows
	// Floating are the IPs of its machine that have no subnet. The floating addresses that it holds are among them.
	// Spaces separate them, because a Replica must stay comparable.
	Floating string `json:"floating,omitempty"`
	// Artifacts are those of which it keeps a verified copy: the first 12 digits of each digest, with spaces between.
	Artifacts string `json:"artifacts,omitempty"`
	// Unresolved are the host names of members whose last lookup has failed on it, with spaces between them.
	Unresolved string `json:"unresolved,omitempty"`
}

// Holds reports whether the machine has a floating IP.
func (r *Replica) Holds(ip string) bool { return slices.Contains(strings.Fields(r.Floating), ip) }

// Severity orders risks.
type Severity string

// The severities.
const (
	SeverityCritical Severity = "critical" // something has stopped, or will with the next failure
	SeverityWarning  Severity = "warning"
	SeverityNotice   Severity = "notice"
)

// JoinTokenRequest says what a new join token allows. Zero values mean the defaults: a voter, an hour, ten
// uses, any name.
type JoinTokenRequest struct {
	Role    Role     `json:"role,omitempty"`
	Expires Duration `json:"expires,omitempty"` // from now
	Uses    int      `json:"uses,omitempty"`
	Node    string   `json:"node,omitempty"` // the only name that may join with it, once
}

// JoinTokenView is a join token with the text that machines are given. The text is shown once.
type JoinTokenView struct {
	Token JoinToken `json:"token"`
	Text  string    `json:"text,omitempty"`
}

// Joined is the answer to a node that has created or joined a cluster.
type Joined struct {
	Node    string `json:"node"`
	Cluster string `json:"cluster"` // its name
	ID      string `json:"id"`
	Role    Role   `json:"role"`
	Address string `json:"address"`      // where other members reach this node
	CA      Digest `json:"ca,omitempty"` // of the cluster's CA, by which people know it when they log in
}

// NodeView is a node with its membership and state.
type NodeView struct {
	Name      string      `json:"name"`
	Leader    bool        `json:"leader,omitempty"`
	Node      *Node       `json:"node,omitempty"`   // nil until its agent has described it
	Member    *Member     `json:"member,omitempty"` // nil on a node that is a cluster of its own
	Status    *NodeStatus `json:"status,omitempty"` // nil: it was always ready
	Instances int         `json:"instances"`
	Machine   *Machine    `json:"machine,omitempty"` // nil until the node has described it
}
