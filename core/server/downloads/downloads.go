// Package downloads writes a record for data that leaves the cluster. Any node may hand out data, but only the leader
// may write for a user, so the other nodes report to it.
package downloads

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
	"uuid"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
)

const (
	reportPath = "/downloads/v1"
	maxReport  = 64 << 10

	// patience outlasts an election. After it, the download goes on without a record.
	patience = 8 * time.Second
	// attemptTimeout ends the wait for a leader that has died, so that its successor is asked.
	attemptTimeout = 2 * time.Second
	retryPause     = 100 * time.Millisecond
)

// Recorder writes the records of one node.
type Recorder struct {
	Node  string
	State *state.State
	// Mesh and Leader are nil on a standalone node.
	Mesh   *mesh.Mesh
	Leader func() string

	// All records write the same object. In turn, they cannot fail by conflicts with each other.
	turn sync.Mutex
}

// report is what a node sends to the leader.
type report struct {
	Request   string        `json:"request"`
	Principal string        `json:"principal"`
	Verb      core.Verb     `json:"verb"`
	Reason    string        `json:"reason"`
	Download  core.Download `json:"download"`
}

// Record writes the record of a download, once.
func (r *Recorder) Record(ctx context.Context, meta core.Meta, d core.Download) error {
	if err := state.CheckLevel(r.State.View(), "a record of a download", core.LevelLasting); err != nil {
		return err
	}

	// The id is never the client's, which could repeat one to hide a download.
	d.Node = r.Node
	sent := report{uuid.New().String(), meta.Principal, core.Verb(meta.Verb), meta.Reason, d}

	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		err := r.attempt(ctx, &sent)
		if err == nil || r.Mesh == nil {
			return err
		}

		select {
		case <-ctx.Done():
			return err
		case <-time.After(retryPause):
		}
	}
}

func (r *Recorder) attempt(ctx context.Context, sent *report) error {
	leader := r.Node
	if r.Mesh != nil {
		leader = r.Leader()
	}

	switch leader {
	case "":
		return core.Errorf(core.CodeNotLeader, "node %q knows no leader", r.Node)
	case r.Node:
		_, err := r.write(ctx, sent)
		return err
	}

	seq, err := r.send(ctx, leader, sent)
	if err == nil {
		// An export should contain its own record. That record exists, also if this node is behind.
		_ = r.State.Wait(ctx, seq)
	}
	return err
}

func (r *Recorder) write(ctx context.Context, sent *report) (core.Receipt, error) {
	r.turn.Lock()
	defer r.turn.Unlock()

	meta := sent.Verb.By(sent.Principal, sent.Reason)
	meta.RequestID, sent.Download.Format = sent.Request, core.Format
	ctx = state.WithWriter(ctx, &state.Writer{DuringRecovery: true})
	return r.State.Update(ctx, meta, func(tx *state.Tx) error {
		state.Downloads.Put(tx, core.DownloadObject, sent.Download)
		return nil
	})
}

func (r *Recorder) send(ctx context.Context, leader string, sent *report) (seq uint64, _ error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()

	body, err := json.Marshal(sent)
	if err != nil {
		return 0, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, mesh.URL(leader, reportPath), bytes.NewReader(body))
	if err != nil {
		return 0, err
	}

	response, err := r.Mesh.Client().Do(request)
	if err != nil {
		return 0, err
	}
	defer func() { _ = response.Body.Close() }() // it is only read

	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(response.Body, maxReport))
		return 0, fmt.Errorf("the leader %s has refused: %s", leader, bytes.TrimSpace(text))
	}
	err = json.NewDecoder(response.Body).Decode(&seq)
	return seq, err
}

// Serve takes the reports of other members.
func (r *Recorder) Serve() { r.Mesh.HandleFunc("POST "+reportPath, r.receive) }

func (r *Recorder) receive(w http.ResponseWriter, request *http.Request) {
	var sent report
	err := json.NewDecoder(io.LimitReader(request.Body, maxReport)).Decode(&sent)
	if err != nil || !strings.HasPrefix(string(sent.Verb), string(core.KindDownload)+".") {
		http.Error(w, "this is not the report of a download", http.StatusBadRequest)
		return
	}

	// Root on another node is another user than root here. A worker is not trusted to name any user, so its word is
	// marked in the same way.
	peer, _ := mesh.PeerOf(request.Context())
	member, _ := state.Members.Get(r.State.View(), peer.Node)
	if member.Role != core.RoleVoter || strings.HasPrefix(sent.Principal, "local:") {
		sent.Principal += "@" + peer.Node
	}
	sent.Download.Node = peer.Node

	receipt, err := r.write(request.Context(), &sent)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	_ = json.NewEncoder(w).Encode(receipt.Seq) // without an answer, the member asks again
}
