package telemetry

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/instarhq/instar/core"
)

var (
	raftState  = gauge("instar_raft_state", "1 for the state that this node is in, 0 for the others.", "state")
	raftLeader = gauge("instar_raft_is_leader", "Whether this node leads.")
	raftKnown  = gauge("instar_raft_leader_known",
		"Whether this node knows a leader. Without one nothing can be written.")
	raftTerm  = gauge("instar_raft_term", "The term that this node is in. It grows with every election.")
	raftPeers = gauge("instar_raft_peers", "Members of the Raft cluster, this node included, by whether they vote.",
		"suffrage")
	raftContact = gauge("instar_raft_last_contact_seconds",
		"Time since the last message of the leader; 0 on the leader.")
	raftFirst     = gauge("instar_raft_log_first_index", "Oldest entry that Raft's log still has.")
	raftLast      = gauge("instar_raft_log_last_index", "Newest entry of Raft's log.")
	raftCommitted = gauge("instar_raft_commit_index", "Newest entry that is known to be committed.")
	raftApplied   = gauge("instar_raft_applied_index", "Newest entry that reads on this node see.")
	raftDurable   = gauge("instar_raft_snapshot_index",
		"Newest entry in the state file, which is Raft's snapshot. It lags behind the applied index until the next flush.")

	storeRecords  = counter("instar_store_records_total", "Records in the audit log.")
	storeObjects  = gauge("instar_store_objects", "Objects that exist now.")
	storeQueued   = gauge("instar_store_queue_transactions", "Transactions that wait on the leader to be proposed.")
	storeQueuedB  = gauge("instar_store_queue_bytes", "Size of the transactions that wait on the leader to be proposed.")
	storePending  = gauge("instar_store_pending_bytes", "Size of what is applied and not in the state file yet.")
	storeFile     = gauge("instar_store_file_bytes", "Size of the state file.")
	storeLogBytes = gauge("instar_store_log_bytes", "Size of the files of Raft's log.")
	storeRefused  = counter("instar_store_refused_total",
		"Transactions that this node refused as leader because too many were waiting (back-pressure).")
)

var raftStates = []string{"leader", "follower", "candidate", "shutdown"}

func (o output) addStoreMetrics(s Store) {
	for _, state := range raftStates {
		o.addBool(raftState, s.State == state, state)
	}
	o.addBool(raftLeader, s.State == "leader")
	o.addBool(raftKnown, s.Leader != "")
	o.add(raftTerm, float64(s.Term))
	o.add(raftPeers, float64(s.Voters), "voter")
	o.add(raftPeers, float64(s.Nonvoters), "nonvoter")
	o.add(raftContact, s.Silent.Seconds())
	o.add(raftFirst, float64(s.LogFirst))
	o.add(raftLast, float64(s.LogLast))
	o.add(raftCommitted, float64(s.Committed))
	o.add(raftApplied, float64(s.Applied))
	o.add(raftDurable, float64(s.Durable))
	o.add(storeRecords, float64(s.Records))
	o.add(storeObjects, float64(s.Objects))
	o.add(storeQueued, float64(s.Queued))
	o.add(storeQueuedB, float64(s.QueuedBytes))
	o.add(storePending, float64(s.Pending))
	o.add(storeFile, float64(s.FileBytes))
	o.add(storeLogBytes, float64(s.LogBytes))
	o.add(storeRefused, float64(s.Refused))
}

// storeMetrics are updated by each transaction.
type storeMetrics struct {
	commit    prometheus.Histogram
	group     prometheus.Histogram
	requests  *prometheus.CounterVec
	duration  prometheus.Histogram
	forwarded *prometheus.CounterVec
}

func newStoreMetrics() storeMetrics {
	return storeMetrics{
		commit: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "instar_store_commit_duration_seconds", Buckets: prometheus.ExponentialBuckets(0.0005, 2, 15),
			Help: "On the leader: from when a transaction was queued until it was committed and applied.",
		}),
		group: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "instar_store_group_transactions", Buckets: prometheus.ExponentialBuckets(1, 2, 9),
			Help: "On the leader: how many transactions shared one entry of Raft's log.",
		}),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "instar_store_requests_total",
			Help: "Transactions that this node has requested, by outcome: ok, or the error's code.",
		}, []string{"code"}),
		duration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "instar_store_request_duration_seconds", Buckets: prometheus.ExponentialBuckets(0.0005, 2, 15),
			Help: "Time until a transaction of this node was durable and applied here, including the way to the leader.",
		}),
		forwarded: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "instar_store_forwarded_total",
			Help: "Requests that the store of this node has forwarded to the leader, by outcome.",
		}, []string{"call", "code"}),
	}
}

func (m *storeMetrics) all() []prometheus.Collector {
	return []prometheus.Collector{m.commit, m.group, m.requests, m.duration, m.forwarded}
}

// Committed implements raftstore.Observer.
func (t *Telemetry) Committed(took time.Duration) { t.store.commit.Observe(took.Seconds()) }

// Grouped implements raftstore.Observer.
func (t *Telemetry) Grouped(transactions int) { t.store.group.Observe(float64(transactions)) }

// Proposed records a transaction of this node.
func (t *Telemetry) Proposed(took time.Duration, err error) {
	t.store.requests.WithLabelValues(codeOf(err)).Inc()
	if err == nil {
		t.store.duration.Observe(took.Seconds())
	}
}

// StoreForwarded records a request that the store has forwarded to the leader. call is propose or read_index.
func (t *Telemetry) StoreForwarded(call string, err error) {
	t.store.forwarded.WithLabelValues(call, codeOf(err)).Inc()
}

// codeOf returns the code of an error, and ok for nil.
func codeOf(err error) string {
	if err == nil {
		return "ok"
	}
	return string(core.CodeOf(err))
}
