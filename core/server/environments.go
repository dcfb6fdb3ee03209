package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Environments are the commands for services that switch together.
type Environments interface {
	RollbackEnvironment(ctx context.Context, meta core.Meta, environment string) (core.Applied, error)
	CopyEnvironment(ctx context.Context, meta core.Meta, environment string, asked core.EnvironmentCopy) (core.Applied, error)
	RemoveEnvironment(ctx context.Context, meta core.Meta, environment string, services bool) (core.Applied, error)
}

// EnvironmentInput names an environment.
type EnvironmentInput struct {
	Environment string `path:"environment" maxLength:"63"`
}

type changeEnvironmentInput struct {
	WriteInput
	EnvironmentInput
}

type copyEnvironmentInput struct {
	WriteInput
	EnvironmentInput
	Body core.EnvironmentCopy
}

type removeEnvironmentInput struct {
	WriteInput
	EnvironmentInput
	Services bool `query:"services" doc:"Delete its services, too"`
}

// registerEnvironments registers the operations on environments. An apply declares them.
func (s *server) registerEnvironments(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/environments", "list-environments", "Environments with their newest rollouts"),
		func(_ context.Context, in *ListInput) (*pageOutput[core.EnvironmentView], error) {
			v := s.State.View()
			all := func(yield func(string, core.EnvironmentView) bool) {
				for name, is := range state.Environments.All(v) {
					if !yield(name, state.EnvironmentView(v, is)) {
						return
					}
				}
			}
			return page(*in, v.Seq(), all), nil
		})
	huma.Register(api, op(http.MethodGet, "/v1/environments/{environment}", "show-environment", "One environment"),
		func(ctx context.Context, in *EnvironmentInput) (*output[core.EnvironmentView], error) {
			v := s.State.View()
			is, there := state.Environments.Get(v, in.Environment)
			if !there {
				return nil, s.problem(ctx, core.Errorf(core.CodeNotFound, "no environment named %q", in.Environment).
					WithObject(core.KindEnvironment, in.Environment).WithHint("`instar environment list` lists the environments"))
			}
			return &output[core.EnvironmentView]{Body: state.EnvironmentView(v, is)}, nil
		})
	huma.Register(api, op(http.MethodPost, "/v1/environments/{environment}/rollback", "rollback-environment", "Undo the newest deploy of an environment"),
		func(ctx context.Context, in *changeEnvironmentInput) (*applied, error) {
			a, err := s.Operations.RollbackEnvironment(ctx, s.meta(ctx, in.WriteInput, "environment.rollback"), in.Environment)
			return s.applied(ctx, a, err)
		})
	huma.Register(api, op(http.MethodPost, "/v1/environments/{environment}/copy", "copy-environment", "Make a parallel environment"),
		func(ctx context.Context, in *copyEnvironmentInput) (*applied, error) {
			a, err := s.Operations.CopyEnvironment(ctx, s.meta(ctx, in.WriteInput, "environment.copy"), in.Environment, in.Body)
			return s.applied(ctx, a, err)
		})
	huma.Register(api, op(http.MethodDelete, "/v1/environments/{environment}", "remove-environment", "Let the services of an environment switch on their own, or delete them"),
		func(ctx context.Context, in *removeEnvironmentInput) (*applied, error) {
			a, err := s.Operations.RemoveEnvironment(ctx, s.meta(ctx, in.WriteInput, "environment.remove"), in.Environment, in.Services)
			return s.applied(ctx, a, err)
		})
}
