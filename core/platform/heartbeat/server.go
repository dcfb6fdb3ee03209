package heartbeat

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/instarhq/instar/core"
)

// Path is the path of heartbeats on the mux between nodes.
const Path = "POST /v1/heartbeat"

// maxBeat limits a heartbeat, and maxAnswer its answer, in bytes.
const (
	maxBeat   = 4 << 10
	maxAnswer = 1 << 20
)

// Server receives heartbeats for a Tracker. All fields are required; Peer only for heartbeats over the network.
type Server struct {
	Node    string
	Tracker *Tracker
	Clock   Clock
	Seq     func() uint64                           // the newest record in this node's view
	Leases  func(node string) map[string]uint64     // held by a node, with their epochs, in this node's view
	Peer    func(ctx context.Context) (node string) // the node that sent a request; empty: unknown
}

// Take accepts a heartbeat and returns the answer; CodeNotLeader if this node does not lead.
func (s *Server) Take(beat Beat) (Answer, error) {
	if err := s.Tracker.Take(beat); err != nil {
		return Answer{}, err
	}
	if beat.Node != s.Node {
		s.Clock.Compare(beat.Time)
	}
	return Answer{Leader: s.Node, Seq: s.Seq(), Leases: s.Leases(beat.Node), Time: s.Clock.Now()}, nil
}

// ServeHTTP accepts a heartbeat over the network. A node may send only its own.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var beat Beat
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBeat)).Decode(&beat); err != nil {
		http.Error(w, "the heartbeat cannot be decoded: "+err.Error(), http.StatusBadRequest)
		return
	}
	if peer := s.Peer(r.Context()); peer == "" || peer != beat.Node {
		http.Error(w, "a node may send only its own heartbeats", http.StatusForbidden)
		return
	}
	answer, err := s.Take(beat)
	if err != nil {
		status := http.StatusInternalServerError
		if core.Retryable(err) {
			status = http.StatusServiceUnavailable
		}
		http.Error(w, err.Error(), status)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer) // without an answer the node sends another heartbeat
}
