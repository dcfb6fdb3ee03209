package core

import "time"

// The kinds of objects that make a cluster of several nodes.
const (
	KindCluster    Kind = "cluster"     // one object, ClusterID
	KindMember     Kind = "member"      // by node name
	KindNodeStatus Kind = "node_status" // by node name
	KindLease      Kind = "lease"       // by LeaseID
)

// Level is the newest level of the stored formats that this build reads and writes. A cluster writes the formats of a
// level only when every member can read them (Cluster.Level), so members may have different versions.
//
//	1  the first
//	2  rollouts with the strategy rolling: LevelRolling
//	3  automatic scaling: LevelScaling
//	4  policies: LevelPolicies
//	5  secrets, volumes, tasks, and bills of materials with advisories: LevelApplications
//	6  certificates that renew themselves, snapshots of volumes, maintenance of machines, canaries: LevelDelivery
//	7  health checks with commands and headers, modes of configs and values in them, steps with the weight 0:
//	   LevelPrograms
//	8  limits of tokens on reading, paused tasks, and what guards data and rights: LevelGuards
//	9  machines that shut down: LevelShutdown
//	10 snapshots of frozen programs, and moves of volumes: LevelResilience
//	11 data that is set aside, and purposes of volume snapshots: LevelKeeping
//	12 comparisons of copies, and what restores, drills and targets prove: LevelVerified
//	13 restores that set data aside by a rename, and that are undone as a whole; builds, forwarded ports and
//	   tasks before a stop: LevelWhole
//	14 the answers that a rollout has counted, inputs of builds, packed history, and reverted volumes: LevelLasting
//	15 outcomes of requests, results of rollouts, and what half-broken machines report: LevelOutcomes
const Level = LevelOutcomes

// LevelRolling is the level that rolling rollouts came with.
const LevelRolling = 2

// LevelScaling is the level that automatic scaling came with.
const LevelScaling = 3

// LevelPolicies added policies, and transactions with conditions on objects that they do not write.
const LevelPolicies = 4

// LevelApplications is the level that came with what applications with data and secrets need, and with security
// patching.
const LevelApplications = 5

// LevelDelivery is the level that came with certificates, snapshots of volumes, maintenance of machines, and
// progressive delivery.
const LevelDelivery = 6

// LevelPrograms is the level that came with what programs of others need in their declarations.
const LevelPrograms = 7

// LevelGuards is the level that came with stored guards, which an older member would ignore.
const LevelGuards = 8

// LevelShutdown is the level at which every leader knows that a machine shuts down. An older one ignores those fields.
const LevelShutdown = 9

// LevelResilience is the level that came with snapshots of frozen programs, and with volumes that move.
const LevelResilience = 10

// LevelKeeping is the level at which every node sets aside data that may be the last or the newest (I15).
const LevelKeeping = 11

// LevelVerified is the level at which every node can compare a copy with its volume (I17).
const LevelVerified = 12

// LevelWhole is the level at which a restore replaces all parts of a service or none.
const LevelWhole = 13

// LevelLasting is the level at which every node reads packed history, and notices a volume that was reverted.
const LevelLasting = 14

// LevelOutcomes is the level at which every node reports what hangs: requests, disks and links.
const LevelOutcomes = 15

// ClusterObject is the id of the only Cluster object.
const ClusterObject = "cluster"

// Cluster has the settings of a cluster. A single node without a cluster has no such object.
type Cluster struct {
	Format int `json:"format"`
	// CA are the certificates, PEM, that members' and clients' certificates are checked against: the
	// one that signs first, then those that it replaced and that have not expired.
	CA    []string `json:"ca"`
	Level int      `json:"level"` // of the stored formats; grows, never falls
	// DeadAfter is the time after which an unreachable voter is removed automatically, if the others have a quorum. 0:
	// never. Default 24h.
	DeadAfter Duration `json:"dead_after"`
	// NodeGrace is the time after which the instances of an unreachable node are replaced on other nodes. Default 30s.
	NodeGrace Duration `json:"node_grace"`
	// Rotation is set while the CA is being replaced.
	Rotation *Rotation `json:"rotation,omitempty"`
	// Revoked has the certificates of the machines of pools that are no members any more, until they expire. Since
	// level 15.
	Revoked []RevokedCertificate `json:"revoked,omitempty"`
}

// RevokedCertificate is a certificate of a node that no Member has any more.
type RevokedCertificate struct {
	Serial   string    `json:"serial"`
	NotAfter time.Time `json:"not_after"`
	Node     string    `json:"node"`
}

// Rotation is the replacement of the CA. First every member learns to trust the new CA, then the new CA signs, and the
// old one is trusted until no certificate of it is in use. So all members trust each other all the time.
type Rotation struct {
	Since    time.Time `json:"since"`
	By       string    `json:"by"`
	Old      Digest    `json:"old"`               // the CA that signed when it began
	Switched time.Time `json:"switched,omitzero"` // when the new one began to sign
}

// Role is the role of a member in Raft. Members of both roles run instances.
type Role string

// The roles of a member.
const (
	RoleVoter  Role = "voter"
	RoleWorker Role = "worker" // has the whole state, does not vote
)

// Member is the membership of one node, with its certificates. The leader writes it when a node joins, leaves, is
// removed, or renews its certificate.
type Member struct {
	Format  int         `json:"format"`
	Name    string      `json:"name"`
	Role    Role        `json:"role"` // the desired role; a voter is promoted when it has caught up
	Address string      `json:"address"`
	State   MemberState `json:"state"`
	Joined  time.Time   `json:"joined"`
	Since   time.Time   `json:"since"`            // when State was entered
	Reason  string      `json:"reason,omitempty"` // of State
	// Certificates are those that have been issued and have not expired, oldest first.
	Certificates []Certificate `json:"certificates,omitempty"`
	// Drain: the node's instances must move to other nodes, and it gets no new ones.
	Drain *Drain `json:"drain,omitempty"`
	// Fork: the node has stopped, because its log differs from the cluster's. Since level 15.
	Fork *Fork `json:"fork,omitempty"`
	// Pool and Host are set for a machine of a pool: the service, and what the machine runs on. Since level 15.
	Pool string `json:"pool,omitempty"`
	Host string `json:"host,omitempty"`
}

// MemberState is the state of a membership.
type MemberState string

// The states of a member. A removed one stays as an object until its certificates have expired.
const (
	MemberActive  MemberState = "active"
	MemberLeaving MemberState = "leaving" // being drained, or handing over leadership
	MemberRemoved MemberState = "removed" // its certificates are refused
)

// Certificate identifies an issued certificate.
type Certificate struct {
	Serial   string    `json:"serial"` // lower-case hexadecimal
	NotAfter time.Time `json:"not_after"`
	Revoked  bool      `json:"revoked,omitempty"`
	CA       Digest    `json:"ca,omitempty"` // that has signed it; empty: unknown
	// Replace: the node must request another certificate now.
	Replace bool `json:"replace,omitempty"`
}

// Drain is the request of an operator to drain a node.
type Drain struct {
	Since  time.Time `json:"since"`
	By     string    `json:"by"`
	Reason string    `json:"reason,omitempty"`
	// Interrupt: instances that cannot move are stopped after the others have left. Since level 8.
	Interrupt bool `json:"interrupt,omitempty"`
	// Purpose says who needs the drain, and Patch is the id of that patch. Older leaders store neither: see IsForPatch.
	Purpose DrainPurpose `json:"purpose,omitempty"`
	Patch   string       `json:"patch,omitempty"`
}

// DrainPurpose says who needs a drain.
type DrainPurpose string

// The purposes of drains.
const (
	DrainForOperator DrainPurpose = "operator"
	DrainForPatch    DrainPurpose = "patch"
)

// NodeStatus is a node's state as the leader sees it. Only changes are written.
type NodeStatus struct {
	Format int       `json:"format"`
	Node   string    `json:"node"`
	State  NodeState `json:"state"`
	Since  time.Time `json:"since"` // when State was entered
	Reason string    `json:"reason,omitempty"`
	// Planned: the node is down because its machine has shut down in order. Since level 9.
	Planned bool `json:"planned,omitempty"`
	// Flapping: its heartbeats stop again and again, so it is not ready before they are steady. Since level 15.
	Flapping bool `json:"flapping,omitempty"`
	// Vanished: the node is unreachable, and its kernel does not answer either. Instances without data are replaced
	// before it is down. Since level 15.
	Vanished bool `json:"vanished,omitempty"`
}

// Text returns the state with its time: "unreachable since 14:03:07 UTC".
func (s *NodeStatus) Text() string {
	if s.State == "" {
		return "not in the cluster"
	}
	state := string(s.State)
	if s.Planned {
		state = "shut down"
	}
	return state + " since " + s.Since.UTC().Format(time.TimeOnly+" MST")
}

// NodeState describes whether a node answers.
type NodeState string

// The states of a node. A node without a status is ready.
const (
	NodeReady NodeState = "ready"
	// NodeUnreachable: no heartbeat for a few seconds. Its instances leave the routes, it gets no new ones, and a
	// switch does not wait for it.
	NodeUnreachable NodeState = "unreachable"
	// NodeDown: unreachable for longer than Cluster.NodeGrace. Its instances are replaced on other nodes.
	NodeDown NodeState = "down"
)

// Lease lets one node's agent act on a shared target. The leader gives it to another node only when the holder cannot
// act any more.
type Lease struct {
	Format int       `json:"format"`
	Kind   string    `json:"kind"` // of the driver: compute, traffic
	Driver string    `json:"driver"`
	Target string    `json:"target"`
	Node   string    `json:"node"`  // the holder; empty: none
	Epoch  uint64    `json:"epoch"` // grows with every new holder
	Since  time.Time `json:"since"`

	// Backend has the instances or routes, as the node BackendFrom has reported it. Only a node that reaches it can
	// hold the lease. Zero: not known yet. These and the next fields exist since level 12.
	Backend     Backend `json:"backend,omitzero"`
	BackendFrom string  `json:"backend_from,omitempty"`
	// Paused: the cluster was restored, and its original may still use the backend. The holder only lists instances.
	Paused bool `json:"paused,omitempty"`
	// GivenUp: an operator has said that nothing must wait for the target. It ends when a node controls it again.
	GivenUp bool `json:"given_up,omitempty"`
}

// LeaseID is the id of a lease object: "compute/ec2/eu".
func LeaseID(kind DriverKind, driver, target string) string {
	return string(kind) + "/" + driver + "/" + target
}
