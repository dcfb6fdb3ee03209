package scaling

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/rights"
	"github.com/instarhq/instar/core/scale"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

type overrideInput struct {
	route.WriteInput
	route.ServiceInput
	Body struct {
		Count *int          `json:"count,omitempty" minimum:"0" maximum:"100000" doc:"Number of instances; default: the current one"`
		For   core.Duration `json:"for" doc:"How long the override is valid, such as 2h30m"`
	}
}

type simulateInput struct {
	route.ServiceInput
	Body struct {
		Scale core.ScaleSpec `json:"scale"`
		Since core.Duration  `json:"since" doc:"Length of the simulated period, such as 30m or 168h; more than an hour needs a metrics driver"`
	}
}

type resumeInput struct {
	route.WriteInput
	route.ServiceInput
}

// Commands are the methods of Feature that the routes call. Tests of clients replace them, to get fixed decisions.
type Commands interface {
	Override(ctx context.Context, meta core.Meta, service string, count *int, lasts time.Duration) (core.Applied, error)
	Resume(ctx context.Context, meta core.Meta, service string) (core.Applied, error)
	Explain(ctx context.Context, service string) (core.ScaleDecision, error)
	Simulate(ctx context.Context, service string, spec *core.ScaleSpec, since time.Duration) (scale.Simulation, error)
}

// API has the handlers of automatic scaling.
type API struct {
	State    *state.State
	Commands Commands
	Now      func() time.Time
}

// Routes returns the operations of the API, with handlers that call the feature.
func (f *Feature) Routes() []route.Route {
	return API{State: f.State, Commands: f, Now: f.Now}.Routes()
}

// Routes returns the operations of the API on automatic scaling.
func (a API) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-scalings", Path: "GET /v1/scalings",
			Summary: "Services with automatic scaling",
			Roles:   route.Everyone, Scope: route.EachItem,
		}, a.list),
		route.JSON(route.Operation{
			ID: "explain-scaling", Path: "GET /v1/services/{service}/scaling",
			Summary: "Explain the number of instances of a service",
			Roles:   route.Everyone, Scope: route.PathService, Runs: route.OnLeader,
		}, a.explain),
		route.JSON(route.Operation{
			ID: "simulate-scaling", Path: "POST /v1/services/{service}/scaling/simulate",
			Summary: "How a service would have scaled with a declaration",
			Roles:   route.Everyone, Scope: route.PathService, Verb: route.NoRecord,
		}, a.simulate),
		route.Write(route.Operation{
			ID: "override-scaling", Path: "POST /v1/services/{service}/scaling/override",
			Summary: "Suspend automatic scaling for a while",
			Roles:   route.Deployers, Scope: route.PathService, Verb: core.VerbServiceScaleOverride,
		}, func(ctx context.Context, meta core.Meta, in *overrideInput) (core.Applied, error) {
			return a.Commands.Override(ctx, meta, in.Service, in.Body.Count, in.Body.For.Std())
		}),
		route.Write(route.Operation{
			ID: "resume-scaling", Path: "DELETE /v1/services/{service}/scaling/override",
			Summary: "Resume automatic scaling",
			Roles:   route.Deployers, Scope: route.PathService, Verb: core.VerbServiceScaleResume,
		}, func(ctx context.Context, meta core.Meta, in *resumeInput) (core.Applied, error) {
			return a.Commands.Resume(ctx, meta, in.Service)
		}),
	}
}

func (a API) list(ctx context.Context, in *route.ListInput) (core.Page[core.ScalingView], error) {
	v := a.State.View()
	return route.Page(ctx, *in, v.Seq(), func(yield func(string, core.ScalingView) bool) {
		for name, scaling := range state.Scalings.All(v) {
			svc, exists := state.Services.Get(v, name)
			if exists && !svc.Deleting && !yield(name, View(&svc, &scaling, a.Now())) {
				return
			}
		}
	}), nil
}

func (a API) explain(ctx context.Context, in *route.ServiceInput) (core.ScalingExplanation, error) {
	var out core.ScalingExplanation
	v := a.State.View()
	svc, err := state.Services.Find(v, in.Service)
	if err != nil {
		return out, err
	}
	scaling, scales := state.Scalings.Get(v, in.Service)
	if !scales {
		return out, core.Errorf(core.CodeNotFound,
			"service %q has no automatic scaling: its count is %d until another one is declared", svc.Name, svc.Count).
			WithObject(core.KindScaling, svc.Name).WithHint("declare it with a scale block")
	}
	out.Scaling = View(&svc, &scaling, a.Now())
	last, hasDecided := state.Decisions.Get(v, in.Service)
	if hasDecided {
		out.Last = &last
	}
	out.Decision, err = a.Commands.Explain(ctx, in.Service)
	return out, err
}

func (a API) simulate(ctx context.Context, in *simulateInput) (scale.Simulation, error) {
	v := a.State.View()
	svc, err := state.Services.Find(v, in.Service)
	if err != nil {
		return scale.Simulation{}, err
	}
	rev, _ := state.Revisions.Get(v, core.RevisionID(svc.Name, max(svc.Active, svc.Revision)))
	declared, err := spec.AdmitScale(svc.Name, &rev.Spec, in.Body.Scale)
	if err != nil {
		return scale.Simulation{}, err
	}
	err = rights.CheckQueries(ctx, v, &core.Declared{Name: svc.Name, Scale: &declared})
	if err != nil {
		return scale.Simulation{}, err
	}
	return a.Commands.Simulate(ctx, svc.Name, &declared, in.Body.Since.Std())
}
