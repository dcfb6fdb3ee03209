package checkpoint

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

type createCheckpointInput struct {
	route.WriteInput
	Body struct {
		Name string     `json:"name" maxLength:"63"`
		At   core.Point `json:"at,omitzero" doc:"The point; default: now"`
	}
}

type deleteCheckpointInput struct {
	route.WriteInput
	Name string `path:"name" maxLength:"63"`
}

type planReturnInput struct {
	route.PlanInput
	Body struct {
		To core.Point `json:"to"`
	}
}

type returnInput struct {
	route.WriteInput
	Body struct {
		To          core.Point `json:"to"`
		DeleteNewer bool       `json:"delete_newer,omitempty" doc:"Delete services that did not exist then"`

		CurrentSecrets bool `json:"current_secrets,omitempty" doc:"Use the current value of a secret if the value of that time is destroyed"`
	}
}

// Routes returns the operations on checkpoints.
func (c *Commands) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-checkpoints", Path: "GET /v1/checkpoints",
			Summary: "Named points of the log",
			Roles:   route.Everyone, Scope: route.WholeCluster, Shows: []core.Kind{core.KindCheckpoint},
		}, c.list),
		route.Write(route.Operation{
			ID: "create-checkpoint", Path: "POST /v1/checkpoints",
			Summary: "Name a point of the log",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbCheckpointCreate,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *createCheckpointInput) (core.Receipt, error) {
			return c.Create(ctx, meta, in.Body.Name, in.Body.At)
		}),
		route.Write(route.Operation{
			ID: "delete-checkpoint", Path: "DELETE /v1/checkpoints/{name}",
			Summary: "Delete the name; the log does not change",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbCheckpointDelete,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *deleteCheckpointInput) (core.Receipt, error) {
			return c.Delete(ctx, meta, in.Name)
		}),
		route.Write(route.Operation{
			ID: "plan-return", Path: "POST /v1/return/plan",
			Summary: "Changes that a return to a point of the log would make",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbCheckpointRestore,
		}, func(ctx context.Context, meta core.Meta, in *planReturnInput) (core.Return, error) {
			return c.PlanReturn(ctx, meta, in.Body.To)
		}),
		route.Write(route.Operation{
			ID: "return", Path: "POST /v1/return",
			Summary: "Return all services to a point of the log",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbCheckpointRestore,
		}, func(ctx context.Context, meta core.Meta, in *returnInput) (core.Return, error) {
			options := ReturnOptions{DeleteNewer: in.Body.DeleteNewer, CurrentSecrets: in.Body.CurrentSecrets}
			return c.Return(ctx, meta, in.Body.To, options)
		}),
	}
}

func (c *Commands) list(ctx context.Context, in *route.ListInput) (core.Page[core.Checkpoint], error) {
	v := c.State.View()
	return route.Page(ctx, *in, v.Seq(), state.Checkpoints.All(v)), nil
}
