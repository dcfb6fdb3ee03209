package telemetry

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/heartbeat"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// Sources are the functions that are called at each scrape. All are required.
type Sources struct {
	Store   func() Store
	View    func() *state.View
	Leads   func() bool   // whether this node leads and accepts writes
	Ready   func() string // why this node is not ready; empty: it is
	Drivers func() []Driver
	// Look returns what the leader knows from the heartbeats of a node.
	Look func(node string) (heartbeat.Sight, bool)
	// Acknowledged returns when the last heartbeat was sent that the leader has confirmed; zero: none yet.
	Acknowledged func() time.Time
	// Certificates returns when the certificates that this node uses expire, by their use: node, ca.
	Certificates func() map[string]time.Time
	// Streams returns the progress of the streams of the audit log by name, on the leader.
	Streams func() map[string]Stream
	// Loops returns the figures of the leader's loops by name.
	Loops func() map[string]loop.Figures
	// Copies returns the copies of volumes that this node holds.
	Copies func() []core.VolumeReplicaView
}

// Store holds the figures of this node's store.
type Store struct {
	State       string // in Raft: leader, follower, candidate, shutdown
	Leader      string // name of the leading node; empty: not known
	Term        uint64
	Voters      int
	Nonvoters   int
	Silent      time.Duration // time since the last message of the leader
	LogFirst    uint64        // index of the oldest entry in Raft's log
	LogLast     uint64        // index of the newest one
	Committed   uint64
	Applied     uint64
	Durable     uint64 // index of the newest entry in the state file
	Records     uint64
	Objects     uint64
	Queued      int // transactions that wait to be proposed to Raft
	QueuedBytes int // their size
	Refused     uint64
	Pending     int // bytes that are applied and not in the state file yet
	FileBytes   int64
	LogBytes    int64
}

// Driver holds the figures of a target of this node.
type Driver struct {
	core.Target
	Launches uint64
	Failures uint64
}
