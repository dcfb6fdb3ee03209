package deployapi

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// Sessions has the operations on interactive sessions in new instances, on commands in serving ones, and on forwarded
// ports.
type Sessions struct {
	Node     string
	State    *state.State
	Commands TaskCommands
	Output   Output

	open  sync.Map // the sessions whose output this node streams: chan core.TerminalInput, by TaskRunID
	execs sync.Map // the same for commands in serving instances: *openExec

	forwards sync.Map // the same for forwarded ports: a context.Context that ends with the port
}

type openSessionInput struct {
	route.WriteInput
	route.ServiceInput
	Body struct {
		Command []string `json:"command" minItems:"1" maxItems:"1000" doc:"Program and arguments"`
		Volumes bool     `json:"volumes,omitempty" doc:"Mount all volumes of the stopped service; it starts no instance meanwhile"`
		Pipes   bool     `json:"pipes,omitempty" doc:"Give the command no terminal. If the run has pipes, use pipes-output and pipes-input"`
	}
}

// SessionInput names a session.
type SessionInput struct {
	route.ServiceInput
	Run string `path:"run" maxLength:"63"`
}

type sessionOutputInput struct {
	SessionInput
	Rows    int `query:"rows" minimum:"0" maximum:"10000" doc:"Rows of the terminal; 0: not known"`
	Columns int `query:"columns" minimum:"0" maximum:"10000"`
}

type terminalInput struct {
	SessionInput
	Body core.TerminalInput
}

// Routes returns the operations.
func (h *Sessions) Routes() []route.Route {
	users := route.Admins.Or(core.PermissionSessions)
	return append(slices.Concat(h.execRoutes(), h.pipeRoutes(), h.forwardRoutes()),
		route.Write(route.Operation{
			ID: "open-session", Path: "POST /v1/services/{service}/sessions",
			Summary: "Create an instance for an interactive session with a command",
			Roles:   users, Scope: route.PathService, Verb: core.VerbSessionOpen,
		}, func(ctx context.Context, meta core.Meta, in *openSessionInput) (core.TaskRun, error) {
			return h.Commands.OpenSession(ctx, meta, in.Service, core.Session(in.Body))
		}),
		route.Stream(route.Operation{
			ID: "session-output", Path: "GET /v1/sessions/{service}/{run}/output",
			Summary: "Output of a session's terminal; ending the request ends the command",
			Roles:   users, Scope: route.PathService,
		}, h.sessionOutput),
		route.Raw(route.Operation{
			ID: "session-input", Path: "POST /v1/sessions/{service}/{run}/input",
			Summary: "Send input to a session, at the node that streams its output",
			Roles:   users, Scope: route.PathService,
			Verb: route.NoRecord, Runs: route.OnReceiver,
		}, h.sessionInput),
	)
}

// session returns a session of the caller. If another node leads, it has stored a local user of this node as
// local:USER@NODE.
func (h *Sessions) session(ctx context.Context, task string, in *SessionInput) (core.TaskRun, error) {
	id, who := core.TaskRunID(in.Service, task, in.Run), identity.Principal(ctx)
	run, ok := state.TaskRuns.Get(h.State.View(), id)
	if ok && (run.By == who || strings.HasPrefix(who, "local:") && run.By == who+"@"+h.Node) {
		return run, nil
	}
	return run, core.Errorf(core.CodeNotFound, "%s has no session %s with service %q", who, in.Run, in.Service).
		WithObject(core.KindTaskRun, id)
}

func (h *Sessions) sessionOutput(ctx context.Context, in *sessionOutputInput) (*huma.StreamResponse, error) {
	run, err := h.session(ctx, core.SessionTask, &in.SessionInput)
	if err != nil {
		return nil, err
	}
	if run.Pipes {
		return nil, core.Errorf(core.CodeInvalid, "session %s has pipes, and no terminal", in.Run)
	}
	instance, err := h.awaitCommand(ctx, run.ID())
	if err != nil {
		return nil, err
	}
	return &huma.StreamResponse{Body: func(hctx huma.Context) {
		in := core.TerminalInput{Rows: in.Rows, Columns: in.Columns}
		input := make(chan core.TerminalInput, 1)
		if _, taken := h.open.LoadOrStore(run.ID(), input); taken {
			hctx.SetStatus(http.StatusConflict)
			return
		}
		defer h.open.Delete(run.ID())
		input <- in
		hctx.SetHeader("Content-Type", "application/octet-stream")
		hctx.SetStatus(http.StatusOK)
		send := func(data []byte) error {
			if _, err := hctx.BodyWriter().Write(data); err != nil {
				return err
			}
			if f, ok := hctx.BodyWriter().(http.Flusher); ok {
				f.Flush()
			}
			return nil
		}
		_ = send(nil) // flushes the headers: the client may send input now
		if err := h.Output.Attach(hctx.Context(), instance, input, send); err != nil && hctx.Context().Err() == nil {
			_ = send([]byte("\r\ninstar: " + err.Error() + "\r\n")) // fails only if the client has disconnected
		}
	}}, nil
}

// awaitCommand waits until the command of a session has started, and returns its instance.
func (h *Sessions) awaitCommand(ctx context.Context, id string) (string, error) {
	watch := h.State.Watch()
	defer watch.Stop()
	for {
		run, err := state.TaskRuns.Find(h.State.View(), id)
		if err != nil {
			return "", err
		}
		if a := run.Attempt(); a != nil {
			status, _ := state.InstanceStatuses.Get(h.State.View(), a.Instance)
			switch {
			case status.Phase == core.InstanceRunning, status.Exit != nil:
				return a.Instance, nil
			case status.Phase.Over() && status.Failure != nil:
				return "", core.Errorf(core.CodeConflict, "the command does not run: %s", status.Failure.Message).
					WithObject(core.KindTaskRun, id)
			}
		}
		if run.State.Over() {
			return "", core.Errorf(core.CodeConflict, "the session has ended: %s", run.Result().Message).
				WithObject(core.KindTaskRun, id)
		}
		select {
		case <-watch.Changed():
			watch.Take()
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

func (h *Sessions) sessionInput(ctx context.Context, in *terminalInput) (*struct{}, error) {
	run, err := h.session(ctx, core.SessionTask, &in.SessionInput)
	if err != nil {
		return nil, err
	}
	input, ok := h.open.Load(run.ID())
	if !ok {
		return nil, core.Errorf(core.CodeConflict, "the output of session %s is not open at this node", in.Run).
			WithObject(core.KindTaskRun, run.ID())
	}
	select {
	case input.(chan core.TerminalInput) <- in.Body:
		return nil, nil
	case <-ctx.Done():
		return nil, errors.Join(core.Errorf(core.CodeTimeout, "the command does not read its input"), ctx.Err())
	}
}
