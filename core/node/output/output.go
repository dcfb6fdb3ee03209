// Package output reads the output of instances: on this node from the drivers, and otherwise from the other node.
// It also searches the archives of all nodes.
package output

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/output/archive"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/logline"
)

// path serves the output of this node's instances to other members.
const path = "/instances/logs"

// Source provides the output of the cluster's instances on one node.
type Source struct {
	Node    string
	State   *state.State
	Host    *driverhost.Host
	Archive *archive.Archive
	Mesh    *mesh.Mesh    // nil: only this node's instances
	Leader  func() string // its name; empty: not known

	forwarded atomic.Int32 // the open connections of this node's clients
}

// Logs implements deployapi.Output.
func (s *Source) Logs(
	ctx context.Context, instance string, follow bool, tail int, line func(core.LogLine) error,
) error {
	inst, err := state.Instances.Find(s.State.View(), instance)
	if err != nil {
		return err
	}
	if inst.Node != s.Node && s.Mesh != nil {
		return s.remote(ctx, inst, instance, follow, tail, line)
	}
	if inst.Node != s.Node {
		return core.Errorf(core.CodeUnavailable, "instance %q runs on node %q; its output can be read there only",
			instance, inst.Node).
			WithObject(core.KindInstance, instance).WithHint("run the same command on %s", inst.Node)
	}
	driver, err := s.Host.Compute(inst.Driver, inst.Target)
	if err != nil {
		return err
	}
	err = driver.Logs(ctx, instance, sdk.LogOptions{Follow: follow, Tail: tail}, func(out sdk.LogLine) error {
		return line(core.LogLine{Time: out.Time, Stream: out.Stream, Text: logline.MarkCut(out.Text)})
	})
	return driverhost.Error(err)
}

// end is the last line of a stream. It has the reason why the stream has ended.
type end struct {
	End     bool      `json:"end"`
	Code    core.Code `json:"code,omitempty"`
	Message string    `json:"message,omitempty"`
	Hint    string    `json:"hint,omitempty"`
}

// Serve starts to answer other members.
func (s *Source) Serve() {
	own := &Source{Node: s.Node, State: s.State, Host: s.Host}
	s.Mesh.HandleFunc("POST "+terminalPath, func(w http.ResponseWriter, r *http.Request) { speak(w, r, own) })
	s.Mesh.HandleFunc("POST "+execPath, s.serveExec)
	s.Mesh.HandleFunc("POST "+execReportPath, s.serveExecReport)
	s.Mesh.HandleFunc("GET "+portPath, s.servePort)
	s.Mesh.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) { send(w, r, own) })
	s.Mesh.HandleFunc("GET "+endedPath, s.sendEnded)
	s.Mesh.HandleFunc("POST "+searchPath, s.sendSearch)
}

// send sends the lines of an instance to another member, and then the result.
func send(w http.ResponseWriter, r *http.Request, own *Source) {
	query := r.URL.Query()
	follow, _ := strconv.ParseBool(query.Get("follow"))
	tail, _ := strconv.Atoi(query.Get("tail"))
	encoder := json.NewEncoder(w)
	err := own.Logs(r.Context(), query.Get("instance"), follow, tail, func(line core.LogLine) error {
		if err := encoder.Encode(line); err != nil {
			return err
		}
		return http.NewResponseController(w).Flush()
	})
	last := end{End: true}
	if err != nil {
		last.Code, last.Message = core.CodeOf(err), err.Error()
		if e, ok := core.AsError(err); ok {
			last.Hint = e.Hint
		}
	}
	_ = encoder.Encode(last) // fails only if the other member has disconnected
}

// remote reads the output of an instance on another node.
func (s *Source) remote(
	ctx context.Context, inst core.Instance, id string, follow bool, tail int, line func(core.LogLine) error,
) error {
	query := url.Values{"instance": {id}, "follow": {strconv.FormatBool(follow)}, "tail": {strconv.Itoa(tail)}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, mesh.URL(inst.Node, path+"?"+query.Encode()), nil)
	if err != nil {
		return err
	}
	resp, err := s.Mesh.Client().Do(req)
	if err != nil {
		return core.Errorf(core.CodeUnavailable, "the output of %q is on node %q: %w", id, inst.Node, err).
			WithObject(core.KindInstance, id)
	}
	defer func() { _ = resp.Body.Close() }() // the stream was read to its end
	for decoder := json.NewDecoder(resp.Body); ; {
		var next struct {
			core.LogLine
			end
		}
		if err := decoder.Decode(&next); err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return core.Errorf(core.CodeUnavailable, "the output of %q broke off on node %q: %w", id, inst.Node, err)
		}
		if next.End {
			if next.Code == "" {
				return nil
			}
			return &core.Error{Code: next.Code, Message: next.Message, Hint: next.Hint}
		}
		if err := line(next.LogLine); err != nil {
			return err
		}
	}
}
