package output

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/mesh"
)

// execPath runs a stored command in an instance of this node. JSON objects go in both directions at the same time.
const execPath = "/instances/exec"

// serveExec takes the command from the log, not from the request, and only from the node that the log names. A
// session names none: as with a terminal, its user may be connected to any member.
func (s *Source) serveExec(w http.ResponseWriter, r *http.Request) {
	answer := http.NewResponseController(w)
	if err := answer.EnableFullDuplex(); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Connection", "close") // the request's body does not end

	lookup, stop := context.WithTimeout(r.Context(), recordPatience)
	defer stop()
	run, err := s.awaitRun(lookup, r.URL.Query().Get("run"), func(run *core.TaskRun) bool {
		isStartedSession := run.Pipes && run.Attempt() != nil
		return run.Exec != nil || isStartedSession
	})
	peer, _ := mesh.PeerOf(r.Context())
	isFromOther := err == nil && !run.Pipes && run.Attempt().Node != peer.Node
	if err != nil || isFromOther {
		http.Error(w, "the log has no such command from this node", http.StatusForbidden)
		return
	}

	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	in := make(chan core.ExecInput)
	go func() {
		defer cancel() // the other member has disconnected
		for decoder := json.NewDecoder(r.Body); ; {
			var next core.ExecInput
			if decoder.Decode(&next) != nil {
				return
			}
			select {
			case in <- next:
			case <-ctx.Done():
				return
			}
		}
	}()

	encoder := json.NewEncoder(w)
	send := func(out core.ExecOutput) error {
		if err := encoder.Encode(out); err != nil {
			return err
		}
		return answer.Flush()
	}
	_ = answer.Flush() // a silent command must not look like a silent node
	if err := s.Exec(ctx, &run, in, send); err != nil {
		_ = send(core.ExecOutput{Error: err.Error()}) // fails only if the other member has disconnected
	}

	// Closing a connection with unread input could discard the last output, so the other member closes it.
	for ctx.Err() == nil {
		select {
		case <-in:
		case <-ctx.Done():
		}
	}
}

// execRemote runs the command on the node of its instance. The caller cancels ctx afterwards.
func (s *Source) execRemote(
	ctx context.Context, node string, run *core.TaskRun, in <-chan core.ExecInput, out func(core.ExecOutput) error,
) error {
	body, write := io.Pipe()
	context.AfterFunc(ctx, func() { _ = body.Close() })
	go func() {
		for encoder := json.NewEncoder(write); ; {
			select {
			case next := <-in:
				_ = encoder.Encode(next) // reading the answer reports a lost connection
			case <-ctx.Done():
				return
			}
		}
	}()

	target := mesh.URL(node, execPath+"?"+url.Values{"run": {run.ID()}}.Encode())
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, body)
	if err != nil {
		return err
	}
	resp, err := s.Mesh.Client().Do(req)
	if err != nil {
		return core.Errorf(core.CodeUnavailable, "instance %s is on node %s: %w", instanceOf(run), node, err)
	}
	defer func() { _ = resp.Body.Close() }() // everything that matters was read
	if resp.StatusCode != http.StatusOK {
		return core.Errorf(core.CodeUnavailable, "node %s answers %s", node, resp.Status)
	}

	for decoder := json.NewDecoder(resp.Body); ; {
		var next core.ExecOutput
		if err := decoder.Decode(&next); err != nil {
			return core.Errorf(core.CodeUnavailable, "the connection to node %s is lost: %w", node, err)
		}
		if next.Error != "" {
			return errors.New(next.Error)
		}
		if err := out(next); err != nil || next.Exit != nil {
			return err
		}
	}
}
