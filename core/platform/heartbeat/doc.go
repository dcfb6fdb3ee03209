// Package heartbeat lets the leader know which nodes are alive, and each node which leases it holds.
//
// Every node sends a Beat to the leader each second. The leader's Tracker stores the time on its own monotonic clock,
// and core/deploy/nodes derives node_status and leases from that. The answer names the leases that the node holds. It
// may use them for LeaseTime from the moment in which it sent the heartbeat. The leader gives a lease to another node
// only when the holder has been silent for FenceTime. No rule of liveness compares the clocks of different machines.
// DESIGN.md has the rules.
package heartbeat

import "time"

const (
	// Every is the interval of heartbeats, plus or minus a tenth.
	Every = time.Second
	// LeaseTime is how long a node may act on shared targets after it has sent an accepted heartbeat.
	LeaseTime = 10 * time.Second
	// FenceTime is how long a holder must be silent before another node gets its leases.
	FenceTime = 15 * time.Second

	// sendTime limits one attempt to reach the leader. retryAfter is the pause after a failed one.
	sendTime   = time.Second
	retryAfter = 200 * time.Millisecond
	// leaderPoll is how often a node that waits for an answer checks whether another node leads.
	leaderPoll = 100 * time.Millisecond
)

// Beat is a heartbeat.
type Beat struct {
	Node string `json:"node"`
	// Seq is the newest record in the view that the node's agent acts on.
	Seq uint64 `json:"seq"`
	// Settled: the agent has compared the instances with its drivers, and reported the result.
	Settled bool `json:"settled"`
	// Started is when its instard started, which tells a restart from a broken link. Zero: an older version.
	Started time.Time `json:"started,omitzero"`
	// Time is what the clock of the node's machine shows.
	Time time.Time `json:"time,omitzero"`
}

// Answer is the leader's answer to a heartbeat.
type Answer struct {
	Leader string `json:"leader"`
	Seq    uint64 `json:"seq"` // the newest record in the leader's view
	// Leases has the epochs of the leases that the node holds, by core.LeaseID.
	Leases map[string]uint64 `json:"leases,omitempty"`
	// Time is that of the leader's Clock.
	Time time.Time `json:"time,omitzero"`
}

// Clock is the clock of a node, which the times in heartbeats confirm.
type Clock interface {
	Now() time.Time
	Compare(other time.Time) // takes the time of another node
}
