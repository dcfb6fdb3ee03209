package deployapi

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
)

// RebalanceCommands move instances to nodes with more free capacity. No services: all.
type RebalanceCommands interface {
	PlanRebalance(services []string) (core.Rebalance, error)
	PlanRebalanceWithVolumes(services []string) (core.Rebalance, error)
	Rebalance(ctx context.Context, meta core.Meta, services []string) (core.Applied, error)
}

// Rebalancing has the operations that spread instances over the nodes.
type Rebalancing struct{ Commands RebalanceCommands }

type planRebalanceInput struct {
	Service []string `query:"service,explode" maxItems:"10000" doc:"Only these services; empty: all"`
	Volumes bool     `query:"volumes" doc:"Also plan moves of volumes, which move-volumes makes"`
}

type rebalanceInput struct {
	route.WriteInput
	Body struct {
		Services []string `json:"services,omitempty" maxItems:"10000" doc:"Only these services; empty: all"`
	}
}

// Routes returns the operations.
func (h Rebalancing) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "plan-rebalance", Path: "GET /v1/rebalance",
			Summary: "Moves that a rebalance would make",
			Roles:   route.Everyone, Scope: route.InRequest,
		}, h.plan),
		route.Write(route.Operation{
			ID: "rebalance", Path: "POST /v1/rebalance",
			Summary: "Move instances to nodes with more free capacity, a few at a time",
			Roles:   route.Deployers, Scope: route.InRequest, Verb: core.VerbServiceRebalance,
		}, func(ctx context.Context, meta core.Meta, in *rebalanceInput) (core.Applied, error) {
			return h.Commands.Rebalance(ctx, meta, in.Body.Services)
		}),
	}
}

func (h Rebalancing) plan(ctx context.Context, in *planRebalanceInput) (core.Rebalance, error) {
	caller := route.ReaderOf(ctx)
	if caller.LimitReads && !caller.ReadsAll(in.Service) {
		err := core.Errorf(core.CodeDenied, "%s may plan a rebalance only of %s", caller.Principal, caller.ServiceList())
		return core.Rebalance{}, err.WithHint("name services of your token: instar service rebalance NAME…")
	}
	if in.Volumes {
		return h.Commands.PlanRebalanceWithVolumes(in.Service)
	}
	return h.Commands.PlanRebalance(in.Service)
}
