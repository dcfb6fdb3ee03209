package server

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// TerminalSource connects clients with the terminals of instances.
type TerminalSource interface {
	// Attach connects the program with in and out until it ends; then it returns nil. If ctx ends before, it ends the program.
	Attach(ctx context.Context, instance string, in <-chan core.TerminalInput, out func([]byte) error) error
}

type openSessionInput struct {
	WriteInput
	ServiceInput
	Body struct {
		Command []string `json:"command" minItems:"1" maxItems:"1000" doc:"Program and arguments"`
	}
}

// SessionInput names a session.
type SessionInput struct {
	ServiceInput
	Run string `path:"run" maxLength:"63"`
}

type sessionOutputInput struct {
	SessionInput
	Rows    int `query:"rows" minimum:"0" maximum:"10000" doc:"Rows of the terminal; 0: not known"`
	Columns int `query:"columns" minimum:"0" maximum:"10000"`
}

func (s *server) registerSessions(api huma.API) {
	huma.Register(api, op(http.MethodPost, "/v1/services/{service}/sessions", "open-session", "Create an instance for an interactive session with a command"),
		func(ctx context.Context, in *openSessionInput) (*output[core.TaskRun], error) {
			run, err := s.Operations.OpenSession(ctx, s.meta(ctx, in.WriteInput, "session.open"), in.Service, in.Body.Command)
			return s.taskAnswer(ctx, run, err)
		})
	huma.Register(api, op(http.MethodGet, "/v1/sessions/{service}/{run}/output", "session-output", "Output of a session's terminal; ending the request ends the command"), s.sessionOutput)
	huma.Register(api, op(http.MethodPost, "/v1/sessions/{service}/{run}/input", "session-input", "Send input to a session, at the node that streams its output"), s.sessionInput)
}

// session returns a session of the caller. If another node leads, it has stored a local user of this node as local:USER@NODE.
func (s *server) session(ctx context.Context, in *SessionInput) (core.TaskRun, error) {
	id, who := core.TaskRunID(in.Service, core.SessionTask, in.Run), s.Principal(ctx)
	run, ok := state.TaskRuns.Get(s.State.View(), id)
	if ok && (run.By == who || strings.HasPrefix(who, "local:") && run.By == who+"@"+s.Node) {
		return run, nil
	}
	return run, core.Errorf(core.CodeNotFound, "%s has no session %s with service %q", who, in.Run, in.Service).WithObject(core.KindTaskRun, id)
}

func (s *server) sessionOutput(ctx context.Context, in *sessionOutputInput) (*huma.StreamResponse, error) {
	run, err := s.session(ctx, &in.SessionInput)
	if err == nil && s.Terminals == nil {
		err = core.Errorf(core.CodeUnsupported, "this node has no sessions")
	}
	var instance string
	if err == nil {
		instance, err = s.awaitCommand(ctx, run.ID())
	}
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	return &huma.StreamResponse{Body: func(hctx huma.Context) {
		in := core.TerminalInput{Rows: in.Rows, Columns: in.Columns}
		input := make(chan core.TerminalInput, 1)
		if _, taken := s.sessions.LoadOrStore(run.ID(), input); taken {
			hctx.SetStatus(http.StatusConflict)
			return
		}
		defer s.sessions.Delete(run.ID())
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
		if err := s.Terminals.Attach(hctx.Context(), instance, input, send); err != nil && hctx.Context().Err() == nil {
			_ = send([]byte("\r\ninstar: " + err.Error() + "\r\n")) // fails only if the client has disconnected
		}
	}}, nil
}

// awaitCommand waits until the command of a session has started, and returns its instance.
func (s *server) awaitCommand(ctx context.Context, id string) (string, error) {
	watch := s.State.Watch()
	defer watch.Stop()
	for {
		run, err := state.TaskRuns.Find(s.State.View(), id)
		if err != nil {
			return "", err
		}
		if a := run.Attempt(); a != nil {
			status, _ := state.InstanceStatuses.Get(s.State.View(), a.Instance)
			switch {
			case status.Phase == core.InstanceRunning, status.Exit != nil:
				return a.Instance, nil
			case status.Phase.Over() && status.Failure != nil:
				return "", core.Errorf(core.CodeConflict, "the command does not run: %s", status.Failure.Message).WithObject(core.KindTaskRun, id)
			}
		}
		if run.State.Over() {
			return "", core.Errorf(core.CodeConflict, "the session has ended: %s", run.Result().Message).WithObject(core.KindTaskRun, id)
		}
		select {
		case <-watch.Changed():
			watch.Take()
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

func (s *server) sessionInput(ctx context.Context, in *struct {
	SessionInput
	Body core.TerminalInput
},
) (*struct{}, error) {
	run, err := s.session(ctx, &in.SessionInput)
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	input, ok := s.sessions.Load(run.ID())
	if !ok {
		return nil, s.problem(ctx, core.Errorf(core.CodeConflict, "the output of session %s is not open at this node", in.Run).WithObject(core.KindTaskRun, run.ID()))
	}
	select {
	case input.(chan core.TerminalInput) <- in.Body:
		return nil, nil
	case <-ctx.Done():
		return nil, s.problem(ctx, errors.Join(core.Errorf(core.CodeTimeout, "the command does not read its input"), ctx.Err()))
	}
}
