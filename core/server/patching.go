package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Patches has the commands on patches.
type Patches interface {
	// StartPatch finds replacements, and rolls them out if the request says so.
	StartPatch(ctx context.Context, meta core.Meta, request core.PatchRequest) (core.Patch, error)
	// RunPatch rolls out a planned patch, or changes the options of a running one.
	RunPatch(ctx context.Context, meta core.Meta, id string, options core.PatchOptions) (core.Patch, error)
	// CancelPatch prevents further steps.
	CancelPatch(ctx context.Context, meta core.Meta, id string) (core.Patch, error)
}

// PatchInput names a patch.
type PatchInput struct {
	Patch string `path:"patch" maxLength:"64" doc:"Its id"`
}

type startPatchInput struct {
	WriteInput
	Body core.PatchRequest
}

type changePatchInput struct {
	WriteInput
	PatchInput
}

type runPatchInput struct {
	WriteInput
	PatchInput
	AnyTime   bool `query:"any_time" doc:"Also outside of the windows that services declare"`
	Interrupt bool `query:"interrupt" doc:"Also nodes that a route or the data of a service depends on alone"`
	AtOnce    int  `query:"at_once" minimum:"0" maximum:"1000" doc:"How many services are rolled out at a time, at most; 0: as planned"`
}

func (s *server) registerPatching(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/patchings", "list-patchings", "Services with automatic patching"),
		func(_ context.Context, in *ListInput) (*pageOutput[core.Patching], error) {
			v := s.State.View()
			return page(*in, v.Seq(), state.Patchings.All(v)), nil
		})
	huma.Register(api, op(http.MethodGet, "/v1/patches", "list-patches", "Planned, running and finished patches"),
		func(_ context.Context, in *ListInput) (*pageOutput[core.Patch], error) {
			v := s.State.View()
			return page(*in, v.Seq(), state.Patches.All(v)), nil
		})
	huma.Register(api, op(http.MethodGet, "/v1/patches/{patch}", "show-patch", "One patch with its progress"),
		func(ctx context.Context, in *PatchInput) (*output[core.Patch], error) {
			p, err := state.Patches.Find(s.State.View(), in.Patch)
			return s.patched(ctx, p, err)
		})
	huma.Register(api, op(http.MethodPost, "/v1/patches", "start-patch", "Find and scan replacements of vulnerable artifacts, and roll them out if run is set"),
		func(ctx context.Context, in *startPatchInput) (*output[core.Patch], error) {
			p, err := s.Operations.StartPatch(ctx, s.meta(ctx, in.WriteInput, "patch.start"), in.Body)
			return s.patched(ctx, p, err)
		})
	huma.Register(api, op(http.MethodPost, "/v1/patches/{patch}/run", "run-patch", "Roll out a planned patch"),
		func(ctx context.Context, in *runPatchInput) (*output[core.Patch], error) {
			options := core.PatchOptions{AnyTime: in.AnyTime, Interrupt: in.Interrupt, AtOnce: in.AtOnce}
			p, err := s.Operations.RunPatch(ctx, s.meta(ctx, in.WriteInput, "patch.run"), in.Patch, options)
			return s.patched(ctx, p, err)
		})
	huma.Register(api, op(http.MethodDelete, "/v1/patches/{patch}", "cancel-patch", "Cancel a patch; rollouts in progress continue"),
		func(ctx context.Context, in *changePatchInput) (*output[core.Patch], error) {
			p, err := s.Operations.CancelPatch(ctx, s.meta(ctx, in.WriteInput, "patch.cancel"), in.Patch)
			return s.patched(ctx, p, err)
		})
}

func (s *server) patched(ctx context.Context, p core.Patch, err error) (*output[core.Patch], error) {
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	return &output[core.Patch]{Body: p}, nil
}
