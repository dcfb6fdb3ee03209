package deployapi

import (
	"cmp"
	"context"
	"encoding/base64"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/server/route"
)

type openExecInput struct {
	route.WriteInput
	route.ServiceInput
	Body core.Exec
}

type feedExecInput struct {
	SessionInput
	// Body is a core.ExecInput. As bytes, its data would be validated by a pattern, which is too slow for a dump.
	Body struct {
		Data    string `json:"data,omitempty" doc:"In base64"`
		Rows    int    `json:"rows,omitempty" minimum:"0" maximum:"10000" doc:"Of the terminal; 0: unchanged"`
		Columns int    `json:"columns,omitempty" minimum:"0" maximum:"10000"`
		End     bool   `json:"end,omitempty" doc:"The input is complete"`
	}
}

// maxInput is the size of the largest request with input.
const maxInput = 2 << 20

// openExec is a command whose output this node streams.
type openExec struct {
	input chan core.ExecInput
	ended chan struct{}
}

func (h *Sessions) execRoutes() []route.Route {
	const maxCommand = 128 << 10
	users := route.Admins.Or(core.PermissionExec)
	return []route.Route{
		route.Write(route.Operation{
			ID: "open-exec", Path: "POST /v1/services/{service}/execs",
			Summary: "Record a command for a serving instance; exec-output at the same node starts it",
			Roles:   users, Scope: route.PathService, Verb: core.VerbSessionExec, MaxBody: maxCommand,
		}, func(ctx context.Context, meta core.Meta, in *openExecInput) (core.TaskRun, error) {
			forwarder, _ := mesh.PeerOf(ctx)
			return h.Commands.OpenExec(ctx, meta, in.Service, cmp.Or(forwarder.Node, h.Node), in.Body)
		}),
		route.Stream(route.Operation{
			ID: "exec-output", Path: "GET /v1/execs/{service}/{run}/output",
			Summary: "Start a recorded command, and stream lines of JSON with stdout and stderr in base64, then exit or " +
				"error; ending the request ends the command",
			Roles: users, Scope: route.PathService,
		}, h.execOutput),
		route.Raw(route.Operation{
			ID: "exec-input", Path: "POST /v1/execs/{service}/{run}/input",
			Summary: "Send input to a command, at the node that streams its output",
			Roles:   users, Scope: route.PathService, Verb: route.NoRecord, Runs: route.OnReceiver, MaxBody: maxInput,
		}, h.execInput),
	}
}

// openedHere returns a command or a forwarded port that the caller has opened at this node.
func (h *Sessions) openedHere(ctx context.Context, task string, in *SessionInput) (core.TaskRun, error) {
	run, err := h.session(ctx, task, in)
	if err == nil && run.Attempt().Node != h.Node {
		return run, core.Errorf(core.CodeInvalid, "the command was opened at node %s, and this is %s",
			run.Attempt().Node, h.Node).WithHint("use the address of one node")
	}
	return run, err
}

func (h *Sessions) execOutput(ctx context.Context, in *SessionInput) (*huma.StreamResponse, error) {
	run, err := h.openedHere(ctx, core.ExecTask, in)
	if err != nil {
		return nil, err
	}
	return h.streamOutput(run), nil
}

// streamOutput connects a command, or a session with pipes.
func (h *Sessions) streamOutput(run core.TaskRun) *huma.StreamResponse {
	return route.Lines(func(ctx context.Context, line func(core.ExecOutput) error) error {
		open := &openExec{input: make(chan core.ExecInput, 1), ended: make(chan struct{})}
		if _, taken := h.execs.LoadOrStore(run.ID(), open); taken {
			return core.Errorf(core.CodeConflict, "%s has started already", run.ID())
		}
		defer h.execs.Delete(run.ID())
		defer close(open.ended)

		if err := line(core.ExecOutput{}); err != nil { // the client may send input now
			return err
		}
		if err := h.Output.Exec(ctx, &run, open.input, line); err != nil {
			return line(core.ExecOutput{Error: err.Error()})
		}
		return nil
	})
}

func (h *Sessions) execInput(ctx context.Context, in *feedExecInput) (*struct{}, error) {
	run, err := h.openedHere(ctx, core.ExecTask, &in.SessionInput)
	if err != nil {
		return nil, err
	}
	return h.passInput(ctx, &run, in)
}

// passInput gives input to the stream of streamOutput.
func (h *Sessions) passInput(ctx context.Context, run *core.TaskRun, in *feedExecInput) (*struct{}, error) {
	data, err := base64.StdEncoding.DecodeString(in.Body.Data)
	if err != nil {
		return nil, core.Errorf(core.CodeInvalid, "data: %w", err)
	}
	typed := core.TerminalInput{Data: data, Rows: in.Body.Rows, Columns: in.Body.Columns}

	if found, ok := h.execs.Load(run.ID()); ok {
		open := found.(*openExec)
		select {
		case open.input <- core.ExecInput{TerminalInput: typed, End: in.Body.End}:
			return nil, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-open.ended:
		}
	}
	return nil, core.Errorf(core.CodeConflict, "the command does not run").WithObject(core.KindTaskRun, run.ID())
}
