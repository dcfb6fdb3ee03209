package deployapi

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// pipeRoutes returns the streams of sessions with pipes. They are those of commands, with the permission for sessions.
func (h *Sessions) pipeRoutes() []route.Route {
	users := route.Admins.Or(core.PermissionSessions)
	return []route.Route{
		route.Stream(route.Operation{
			ID: "pipes-output", Path: "GET /v1/sessions/{service}/{run}/pipes/output",
			Summary: "Output of a session with pipes, as that of exec-output; the run has the exit status",
			Roles:   users, Scope: route.PathService,
		}, h.pipesOutput),
		route.Raw(route.Operation{
			ID: "pipes-input", Path: "POST /v1/sessions/{service}/{run}/pipes/input",
			Summary: "Send input to a session with pipes, at the node that streams its output",
			Roles:   users, Scope: route.PathService, Verb: route.NoRecord, Runs: route.OnReceiver, MaxBody: maxInput,
		}, h.pipesInput),
	}
}

func (h *Sessions) pipesOutput(ctx context.Context, in *SessionInput) (*huma.StreamResponse, error) {
	run, err := h.session(ctx, core.SessionTask, in)
	if err != nil {
		return nil, err
	}
	if !run.Pipes {
		return nil, core.Errorf(core.CodeInvalid, "session %s has a terminal, and no pipes", in.Run)
	}
	if _, err := h.awaitCommand(ctx, run.ID()); err != nil {
		return nil, err
	}

	started, err := state.TaskRuns.Find(h.State.View(), run.ID())
	if err != nil {
		return nil, err
	}
	return h.streamOutput(started), nil
}

func (h *Sessions) pipesInput(ctx context.Context, in *feedExecInput) (*struct{}, error) {
	run, err := h.session(ctx, core.SessionTask, &in.SessionInput)
	if err != nil {
		return nil, err
	}
	return h.passInput(ctx, &run, in)
}
