package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Volumes has the commands on volumes.
type Volumes interface {
	RemoveVolume(ctx context.Context, meta core.Meta, id string) (core.Applied, error)
	RenameVolume(ctx context.Context, meta core.Meta, id, to string) (core.Applied, error)
	SaveVolumes(ctx context.Context, meta core.Meta, service string, names []string) (core.VolumeSnapshot, error)
	RemoveVolumeSnapshot(ctx context.Context, meta core.Meta, service, name string) (core.Applied, error)
	RestoreVolumes(ctx context.Context, meta core.Meta, service, snapshot string, names []string) (core.VolumeRestore, error)
	RollbackWithData(ctx context.Context, meta core.Meta, service string, to int) (core.Applied, error)
}

// VolumeInput names a volume.
type VolumeInput struct {
	ServiceInput
	Volume string `path:"volume" maxLength:"63"`
}

type renameVolumeInput struct {
	WriteInput
	VolumeInput
	Body struct {
		To string `json:"to" maxLength:"127" doc:"The new id: SERVICE/VOLUME"`
	}
}

func (s *server) registerVolumes(api huma.API) {
	huma.Register(api, op(http.MethodPost, "/v1/volumes/{service}/{volume}/rename", "rename-volume", "Give the data of a volume to another name or service"),
		func(ctx context.Context, in *renameVolumeInput) (*applied, error) {
			a, err := s.Operations.RenameVolume(ctx, s.meta(ctx, in.WriteInput, "volume.rename"), core.VolumeID(in.Service, in.Volume), in.Body.To)
			return s.applied(ctx, a, err)
		})
	huma.Register(api, op(http.MethodGet, "/v1/volumes", "list-volumes", "Volumes of services, with their nodes"),
		func(_ context.Context, in *ListInput) (*pageOutput[core.VolumeView], error) {
			v := s.State.View()
			all := func(yield func(string, core.VolumeView) bool) {
				for id, vol := range state.Volumes.All(v) {
					if vol.Exists() && !yield(id, state.VolumeView(v, vol)) {
						return
					}
				}
			}
			return page(*in, v.Seq(), all), nil
		})
	huma.Register(api, op(http.MethodGet, "/v1/volumes/{service}/{volume}", "show-volume", "One volume"),
		func(ctx context.Context, in *VolumeInput) (*output[core.VolumeView], error) {
			v, id := s.State.View(), core.VolumeID(in.Service, in.Volume)
			vol, ok := state.Volumes.Get(v, id)
			if !ok || !vol.Exists() {
				return nil, s.problem(ctx, core.Errorf(core.CodeNotFound, "no volume %q", id).WithObject(core.KindVolume, id))
			}
			return &output[core.VolumeView]{Body: state.VolumeView(v, vol)}, nil
		})
	huma.Register(api, op(http.MethodDelete, "/v1/volumes/{service}/{volume}", "remove-volume", "Delete a volume with its data"),
		func(ctx context.Context, in *struct {
			WriteInput
			VolumeInput
		},
		) (*applied, error) {
			a, err := s.Operations.RemoveVolume(ctx, s.meta(ctx, in.WriteInput, "volume.remove"), core.VolumeID(in.Service, in.Volume))
			return s.applied(ctx, a, err)
		})
}
