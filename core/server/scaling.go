package server

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	scaler "github.com/instarhq/instar/core/feature/scaling"
	"github.com/instarhq/instar/core/scale"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// Overrides suspends automatic scaling for a while.
type Overrides interface {
	// Override sets the number of instances; nil: the current one.
	Override(ctx context.Context, meta core.Meta, service string, count *int, lasts time.Duration) (core.Applied, error)
	Resume(ctx context.Context, meta core.Meta, service string) (core.Applied, error)
}

type overrideInput struct {
	WriteInput
	ServiceInput
	Body struct {
		Count *int          `json:"count,omitempty" minimum:"0" maximum:"100000" doc:"Number of instances; default: the current one"`
		For   core.Duration `json:"for" doc:"How long the override is valid, such as 2h30m"`
	}
}

type simulateInput struct {
	ServiceInput
	Body struct {
		Scale core.ScaleSpec `json:"scale"`
		Since core.Duration  `json:"since" doc:"Length of the simulated period, such as 30m or 168h; more than an hour needs a metrics driver"`
	}
}

func (s *server) registerScaling(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/scalings", "list-scalings", "Services with automatic scaling"),
		func(_ context.Context, in *ListInput) (*pageOutput[core.ScalingView], error) {
			v := s.State.View()
			all := func(yield func(string, core.ScalingView) bool) {
				for name, scaling := range state.Scalings.All(v) {
					if svc, exists := state.Services.Get(v, name); exists && !svc.Deleting && !yield(name, scaler.View(&svc, &scaling, s.Now())) {
						return
					}
				}
			}
			return page(*in, v.Seq(), all), nil
		})
	huma.Register(api, op(http.MethodGet, "/v1/services/{service}/scaling", "explain-scaling", "Explain the number of instances of a service"), s.explainScaling)
	huma.Register(api, op(http.MethodPost, "/v1/services/{service}/scaling/simulate", "simulate-scaling", "How a service would have scaled with a declaration"), s.simulateScaling)
	huma.Register(api, op(http.MethodPost, "/v1/services/{service}/scaling/override", "override-scaling", "Suspend automatic scaling for a while"),
		func(ctx context.Context, in *overrideInput) (*applied, error) {
			a, err := s.Operations.Override(ctx, s.meta(ctx, in.WriteInput, "service.scale.override"), in.Service, in.Body.Count, in.Body.For.Std())
			return s.applied(ctx, a, err)
		})
	huma.Register(api, op(http.MethodDelete, "/v1/services/{service}/scaling/override", "resume-scaling", "Resume automatic scaling"),
		func(ctx context.Context, in *struct {
			WriteInput
			ServiceInput
		},
		) (*applied, error) {
			a, err := s.Operations.Resume(ctx, s.meta(ctx, in.WriteInput, "service.scale.resume"), in.Service)
			return s.applied(ctx, a, err)
		})
}

func (s *server) explainScaling(ctx context.Context, in *ServiceInput) (*output[core.ScalingExplanation], error) {
	v := s.State.View()
	svc, err := state.Services.Find(v, in.Service)
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	scaling, ok := state.Scalings.Get(v, in.Service)
	if !ok {
		return nil, s.problem(ctx, core.Errorf(core.CodeNotFound, "service %q has no automatic scaling: its count is %d until another one is declared", svc.Name, svc.Count).
			WithObject(core.KindScaling, svc.Name).WithHint("declare it with a scale block"))
	}
	if s.Explain == nil {
		return nil, s.problem(ctx, core.Errorf(core.CodeUnsupported, "this node has no measurements"))
	}
	out := &output[core.ScalingExplanation]{Body: core.ScalingExplanation{Scaling: scaler.View(&svc, &scaling, s.Now())}}
	if out.Body.Decision, err = s.Explain(ctx, in.Service); err != nil {
		return nil, s.problem(ctx, err)
	}
	if last, made := state.Decisions.Get(v, in.Service); made {
		out.Body.Last = &last
	}
	return out, nil
}

func (s *server) simulateScaling(ctx context.Context, in *simulateInput) (*output[scale.Simulation], error) {
	if s.Simulate == nil {
		return nil, s.problem(ctx, core.Errorf(core.CodeUnsupported, "this node has no measurements"))
	}
	v := s.State.View()
	svc, err := state.Services.Find(v, in.Service)
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	rev, _ := state.Revisions.Get(v, core.RevisionID(svc.Name, max(svc.Active, svc.Revision)))
	declared, err := spec.AdmitScale(svc.Name, &rev.Spec, in.Body.Scale)
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	if err := checkOwnQueries(ctx, v, &core.Declared{Name: svc.Name, Scale: &declared}); err != nil {
		return nil, s.problem(ctx, err)
	}
	out := &output[scale.Simulation]{}
	if out.Body, err = s.Simulate(ctx, svc.Name, &declared, in.Body.Since.Std()); err != nil {
		return nil, s.problem(ctx, err)
	}
	return out, nil
}
