package raftstore

import (
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/raftstore/fsm"
)

// Config configures a store. Dir and Node are required.
type Config struct {
	// Dir is the data directory. It is created if it does not exist. Only one process can use it.
	Dir string
	// Node is the name of this node, which is also its id in Raft. It is unique in the cluster, and never used again.
	Node string
	// Cluster is the name of a new cluster. For an existing one, it must match. Default "dev".
	Cluster string
	// Logger receives the messages of Raft and the store; nil: none.
	Logger hclog.Logger

	// Transport connects the nodes. The store closes it. nil: a single node.
	Transport raft.Transport
	// Forward sends requests to other nodes. The store closes it. nil: only the leader accepts transactions. Handler
	// answers the requests of other nodes.
	Forward Forwarder
	// Voters are the members of a new cluster, including this node; nil: only this node. Ignored if Dir already has a
	// cluster.
	Voters []raft.Server
	// Join makes a node with an empty Dir wait until it is added to a cluster (AddNonvoter on its leader), instead of
	// starting a new one. Ignored if Dir already has a cluster.
	Join bool

	// Heartbeat is the time without a message of the leader after which a follower starts an election. A leader that has
	// not heard from a majority for almost as long steps down. Default 500ms.
	Heartbeat time.Duration
	// Now is the clock for the times of transactions; nil: time.Now. Raft's timers do not use it.
	Now func() time.Time
	// DiskStall is the timeout of a write to the log. After it the store fails. A leader gives way to another voter
	// much sooner. Default 20s.
	DiskStall time.Duration
	// Observer, if not nil, receives statistics.
	Observer Observer
	// FSM configures the state machine.
	FSM fsm.Options

	tune         func(*raft.Config) // for tests: lower limits
	isRecovering bool               // Recover also opens a forked store, and one without Raft's log
	segmentBytes int                // for tests: smaller files; 0: segmentBytes
	watchEvery   time.Duration      // for tests: a shorter interval; 0: watchEvery
	standstill   time.Duration      // for tests: a shorter time; 0: standstill
}

const (
	defaultCluster   = "dev"
	defaultDiskStall = 20 * time.Second
)

func (c *Config) complete() error {
	if c.Dir == "" {
		return core.Errorf(core.CodeInvalid, "raftstore: no data directory given")
	}
	if err := core.CheckName("node", c.Node); err != nil {
		return err
	}
	if c.Cluster != "" {
		if err := core.CheckName("cluster", c.Cluster); err != nil {
			return err
		}
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.DiskStall == 0 {
		c.DiskStall = defaultDiskStall
	}
	if c.Heartbeat == 0 {
		c.Heartbeat = heartbeat
	}
	if c.watchEvery == 0 {
		c.watchEvery = watchEvery
	}
	if c.standstill == 0 {
		c.standstill = standstill
	}
	if c.segmentBytes == 0 {
		c.segmentBytes = segmentBytes
	}
	return nil
}

// Settings of Raft. Measurements have shown that they give the fastest failover without unnecessary elections.
const (
	heartbeat       = 500 * time.Millisecond
	maxAppend       = 64
	cachedEntries   = 8 // a leader reads its newest entry for each request to each member
	snapshotEvery   = 10 * time.Second
	snapshotEntries = 1024   // entries after which Raft's log is truncated
	trailingEntries = 20_000 // entries that are kept for slow followers
	trailingAlone   = 256    // for a single node: some, in case that the newest state page is damaged (DESIGN.md)
)

func (c *Config) raft(notify chan<- bool) *raft.Config {
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(c.Node)
	rc.Logger = limitRepeats(c.Logger.Named("raft"))
	rc.NotifyCh = notify
	// The lease is almost as long as the heartbeat, so that a leader with too little CPU time does not step down.
	rc.HeartbeatTimeout, rc.ElectionTimeout, rc.LeaderLeaseTimeout = c.Heartbeat, c.Heartbeat, c.Heartbeat*9/10
	rc.MaxAppendEntries = maxAppend
	rc.SnapshotInterval, rc.SnapshotThreshold, rc.TrailingLogs = snapshotEvery, snapshotEntries, trailingEntries
	rc.NoSnapshotRestoreOnStart = true // the state file is the snapshot, and already installed
	rc.NoLegacyTelemetry = true
	if c.Transport == nil {
		rc.TrailingLogs = trailingAlone
	}
	if c.tune != nil {
		c.tune(rc)
	}
	return rc
}
