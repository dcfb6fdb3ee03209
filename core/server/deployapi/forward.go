package deployapi

import (
	"cmp"
	"context"
	"io"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/platform/tunnel"
	"github.com/instarhq/instar/core/server/route"
)

type openForwardInput struct {
	route.WriteInput
	route.ServiceInput
	Body struct {
		Port string `json:"port" minLength:"1" maxLength:"63" doc:"The name or the number of a declared port"`
	}
}

// forwardState is a line of hold-forward. The first one is empty, and the last one says why the forward has ended.
type forwardState struct {
	Ended string    `json:"ended,omitempty"`
	Code  core.Code `json:"code,omitempty"`
}

func (h *Sessions) forwardRoutes() []route.Route {
	users := route.Admins.Or(core.PermissionExec)
	return []route.Route{
		route.Write(route.Operation{
			ID: "open-forward", Path: "POST /v1/services/{service}/forwards",
			Summary: "Record that the caller forwards a port of a service; hold-forward at the same node starts that",
			Roles:   users, Scope: route.PathService, Verb: core.VerbSessionForward,
		}, func(ctx context.Context, meta core.Meta, in *openForwardInput) (core.TaskRun, error) {
			forwarder, _ := mesh.PeerOf(ctx)
			return h.Commands.OpenForward(ctx, meta, in.Service, cmp.Or(forwarder.Node, h.Node), in.Body.Port)
		}),
		route.Stream(route.Operation{
			ID: "hold-forward", Path: "GET /v1/forwards/{service}/{run}",
			Summary: "Keep a forwarded port open; a line of JSON tells its start, and one its end, which ends its connections",
			Roles:   users, Scope: route.PathService,
		}, h.holdForward),
		route.Stream(route.Operation{
			ID: "connect-forward", Path: "GET /v1/forwards/{service}/{run}/connection",
			Summary: "Become a TCP connection to a port that is held open, by HTTP/1.1 with Upgrade: instar-forward",
			Roles:   users, Scope: route.PathService,
		}, h.connectForward),
	}
}

func (h *Sessions) holdForward(ctx context.Context, in *SessionInput) (*huma.StreamResponse, error) {
	run, err := h.openedHere(ctx, core.ForwardTask, in)
	if err != nil {
		return nil, err
	}

	return route.Lines(func(ctx context.Context, line func(forwardState) error) error {
		held, end := context.WithCancel(ctx)
		defer end()

		// Connections can find it only when the log has its start, which the log accepts once.
		hasStarted := false
		err := h.Output.HoldForward(ctx, &run, func() error {
			hasStarted = true
			h.forwards.Store(run.ID(), held)
			return line(forwardState{})
		})
		if !hasStarted {
			return err
		}
		h.forwards.Delete(run.ID())
		return line(forwardState{Ended: err.Error(), Code: core.CodeOf(err)})
	}), nil
}

func (h *Sessions) connectForward(ctx context.Context, in *SessionInput) (*huma.StreamResponse, error) {
	run, err := h.openedHere(ctx, core.ForwardTask, in)
	if err != nil {
		return nil, err
	}
	held, isHeld := h.forwards.Load(run.ID())
	if !isHeld {
		return nil, core.Errorf(core.CodeConflict, "the port is not held open").WithObject(core.KindTaskRun, run.ID())
	}

	return &huma.StreamResponse{Body: func(response huma.Context) {
		ctx, cancel := context.WithCancel(response.Context())
		defer cancel()
		defer context.AfterFunc(held.(context.Context), cancel)()

		r, w := humago.Unwrap(response)
		if err := tunnel.Check(r); err != nil {
			route.SendError(response, err)
			return
		}

		hasAnswered := false
		err := h.Output.ConnectForward(ctx, &run, func() (io.ReadWriteCloser, error) {
			hasAnswered = true
			return tunnel.Accept(w)
		})
		if err != nil && !hasAnswered {
			route.SendError(response, err)
		}
	}}, nil
}
