package raftstore

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// Stats has statistics of a node for status pages and metrics.
type Stats struct {
	Node      string `json:"node"`
	State     string `json:"state"` // leader, follower, candidate, shutdown
	Leader    string `json:"leader,omitempty"`
	Term      uint64 `json:"term"`
	Voters    int    `json:"voters"`
	Nonvoters int    `json:"nonvoters"`
	// Silent is the time since the last message of the leader; 0 on the leader itself.
	Silent      time.Duration `json:"silent"`
	LogFirst    uint64        `json:"log_first"` // oldest entry of Raft's log
	LogLast     uint64        `json:"log_last"`
	Committed   uint64        `json:"committed"` // latest entry that is known to be committed
	Applied     uint64        `json:"applied"`   // latest entry that reads can see
	Durable     uint64        `json:"durable"`   // latest entry in the state file, slightly behind Applied
	Seq         uint64        `json:"seq"`       // newest record
	Objects     uint64        `json:"objects"`
	Queued      int           `json:"queued"`       // transactions that wait to be proposed
	QueuedBytes int           `json:"queued_bytes"` // of these
	Refused     uint64        `json:"refused"`      // transactions that were refused because the queue was full
	Pending     int           `json:"pending"`      // applied bytes that are not in the state file yet
	FileBytes   int64         `json:"file_bytes"`   // of the state file
	LogBytes    int64         `json:"log_bytes"`    // of the files of Raft's log
}

// Stats returns the current statistics.
func (s *Store) Stats() Stats {
	position := s.machine.Position()
	durable, _ := s.machine.Durable()
	first, _ := s.log.FirstIndex() // 0 if the log is closed
	out := Stats{
		Node: s.config.Node, State: stateName(s.raft.State()), Leader: s.Leader(), Term: s.raft.CurrentTerm(),
		LogFirst: first, LogLast: s.raft.LastIndex(), Committed: s.raft.CommitIndex(), Applied: position.RaftIndex,
		Durable: durable.RaftIndex, Seq: position.Seq, Objects: position.Objects,
		Pending: s.machine.Pending(), FileBytes: fileBytes(s.dir.file(stateFile)), LogBytes: folderBytes(s.dir.file(raftDir)),
	}
	out.Queued, out.QueuedBytes, out.Refused = s.queue.stats()
	if contact := s.raft.LastContact(); s.raft.State() != raft.Leader && !contact.IsZero() {
		out.Silent = max(0, time.Since(contact))
	}
	servers, _ := s.servers() // none if Raft has ended
	for _, server := range servers {
		if server.Suffrage == raft.Voter {
			out.Voters++
		} else {
			out.Nonvoters++
		}
	}
	return out
}

func stateName(state raft.RaftState) string { return strings.ToLower(state.String()) }

// fileBytes returns the size of a file; 0 if it does not exist.
func fileBytes(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}

// folderBytes returns the total size of the files in a directory. Files that are deleted at the same time do not count.
func folderBytes(path string) (total int64) {
	entries, _ := os.ReadDir(path)
	for _, e := range entries {
		total += fileBytes(filepath.Join(path, e.Name()))
	}
	return total
}

// Observer receives statistics for metrics. The store's own goroutines call its methods, so they must return
// immediately.
type Observer interface {
	// Committed is called on the leader for each transaction that Raft has committed and the state machine has checked,
	// with the time since it was queued.
	Committed(took time.Duration)
	// Grouped is called for each entry of Raft's log, with the number of its transactions.
	Grouped(transactions int)
}

// observed reports a committed group to the observer.
func (s *Store) observed(group []*proposal) {
	if s.config.Observer == nil {
		return
	}
	s.config.Observer.Grouped(len(group))
	now := time.Now()
	for _, p := range group {
		s.config.Observer.Committed(now.Sub(p.queued))
	}
}
