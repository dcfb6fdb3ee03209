package deployapi

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// EnvironmentCommands are the commands on services that switch together.
type EnvironmentCommands interface {
	RollbackEnvironment(ctx context.Context, meta core.Meta, environment string) (core.Applied, error)
	CopyEnvironment(
		ctx context.Context, meta core.Meta, environment string, asked core.EnvironmentCopy,
	) (core.Applied, error)
	RemoveEnvironment(ctx context.Context, meta core.Meta, environment string, services bool) (core.Applied, error)
}

// EnvironmentInput names an environment.
type EnvironmentInput struct {
	Environment string `path:"environment" maxLength:"63"`
}

type changeEnvironmentInput struct {
	route.WriteInput
	EnvironmentInput
}

type copyEnvironmentInput struct {
	route.WriteInput
	EnvironmentInput
	Body core.EnvironmentCopy
}

type removeEnvironmentInput struct {
	route.WriteInput
	EnvironmentInput
	Services bool `query:"services" doc:"Delete its services, too"`
}

// Environments has the operations on environments. An apply declares them.
type Environments struct {
	State    *state.State
	Commands EnvironmentCommands
}

// Routes returns the operations.
func (h Environments) Routes() []route.Route {
	own := route.PathStored(state.Environments, "environment", func(r route.Reader, e *core.Environment) bool {
		return r.ReadsAll(e.Services)
	})
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-environments", Path: "GET /v1/environments",
			Summary: "Environments with their newest rollouts",
			Roles:   route.Everyone, Scope: route.EachItem, Shows: []core.Kind{core.KindEnvironment},
		}, h.list),
		route.JSON(route.Operation{
			ID: "show-environment", Path: "GET /v1/environments/{environment}",
			Summary: "One environment",
			Roles:   route.Everyone, Scope: own,
		}, h.show),
		route.Write(route.Operation{
			ID: "rollback-environment", Path: "POST /v1/environments/{environment}/rollback",
			Summary: "Undo the newest deploy of an environment",
			Roles:   route.Deployers, Scope: own.AndInRequest(), Verb: core.VerbEnvironmentRollback,
		}, func(ctx context.Context, meta core.Meta, in *changeEnvironmentInput) (core.Applied, error) {
			return h.Commands.RollbackEnvironment(ctx, meta, in.Environment)
		}),
		route.Write(route.Operation{
			ID: "copy-environment", Path: "POST /v1/environments/{environment}/copy",
			Summary: "Make a parallel environment",
			Roles:   route.Deployers, Scope: own.AndInRequest(), Verb: core.VerbEnvironmentCopy,
		}, func(ctx context.Context, meta core.Meta, in *copyEnvironmentInput) (core.Applied, error) {
			return h.Commands.CopyEnvironment(ctx, meta, in.Environment, in.Body)
		}),
		route.Write(route.Operation{
			ID: "remove-environment", Path: "DELETE /v1/environments/{environment}",
			Summary: "Let the services of an environment switch on their own, or delete them",
			Roles:   route.Deployers, Scope: own.AndInRequest(), Verb: core.VerbEnvironmentRemove,
		}, func(ctx context.Context, meta core.Meta, in *removeEnvironmentInput) (core.Applied, error) {
			return h.Commands.RemoveEnvironment(ctx, meta, in.Environment, in.Services)
		}),
	}
}

func (h Environments) list(ctx context.Context, in *route.ListInput) (core.Page[core.EnvironmentView], error) {
	v := h.State.View()
	view := func(e core.Environment) core.EnvironmentView { return state.EnvironmentView(v, e) }
	return route.Page(ctx, *in, v.Seq(), route.Map(state.Environments.All(v), view)), nil
}

func (h Environments) show(_ context.Context, in *EnvironmentInput) (core.EnvironmentView, error) {
	v := h.State.View()
	environment, exists := state.Environments.Get(v, in.Environment)
	if !exists {
		return core.EnvironmentView{}, core.Errorf(core.CodeNotFound, "no environment named %q", in.Environment).
			WithObject(core.KindEnvironment, in.Environment).WithHint("`instar environment list` lists the environments")
	}
	return state.EnvironmentView(v, environment), nil
}
