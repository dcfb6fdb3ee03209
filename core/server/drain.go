package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
)

// NodeInput names a node.
type NodeInput struct {
	Node string `path:"node" maxLength:"63"`
}

type drainInput struct {
	WriteInput
	NodeInput
	Interrupt bool `query:"interrupt" doc:"Stop the instances that cannot move, after the others have left"`
}

func (s *server) registerDrain(api huma.API) {
	type write struct {
		WriteInput
		NodeInput
	}
	huma.Register(api, op(http.MethodPost, "/v1/nodes/{node}/drain", "drain-node", "Drain a node: replace its instances on other nodes, and place no new ones on it"),
		func(ctx context.Context, in *drainInput) (*applied, error) {
			meta := s.meta(ctx, in.WriteInput, "node.drain")
			if in.Interrupt {
				a, err := s.Operations.InterruptNode(ctx, meta, in.Node)
				return s.applied(ctx, a, err)
			}
			a, err := s.Operations.DrainNode(ctx, meta, in.Node, false)
			return s.applied(ctx, a, err)
		})
	huma.Register(api, op(http.MethodDelete, "/v1/nodes/{node}/drain", "undrain-node", "End the drain of a node"),
		func(ctx context.Context, in *write) (*applied, error) {
			a, err := s.Operations.DrainNode(ctx, s.meta(ctx, in.WriteInput, "node.undrain"), in.Node, true)
			return s.applied(ctx, a, err)
		})
	huma.Register(api, op(http.MethodGet, "/v1/nodes/{node}/drain", "show-drain", "Progress of a node's drain"),
		func(ctx context.Context, in *NodeInput) (*output[core.DrainView], error) {
			v := s.State.View()
			view, err := s.Drained(v, in.Node)
			if err != nil {
				return nil, s.problem(ctx, err)
			}
			if why := s.blockedBy(v); why != "" {
				for i := range view.Left {
					view.Left[i].Waiting = why
				}
			}
			return &output[core.DrainView]{Body: view}, nil
		})
}
