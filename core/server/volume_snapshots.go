package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// VolumeSnapshotInput names a snapshot of a service's volumes.
type VolumeSnapshotInput struct {
	ServiceInput
	Snapshot string `path:"snapshot" maxLength:"63"`
}

// volumeChoice is which volumes of a service something is about.
type volumeChoice struct {
	Volumes []string `json:"volumes,omitempty" maxItems:"1000" doc:"Names of volumes of the service; none: all"`
}

const volumeSnapshotsPath = "/v1/services/{service}/volume-snapshots"

func (s *server) registerVolumeSnapshots(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/volume-snapshots", "list-volume-snapshots", "Snapshots of volumes"),
		func(_ context.Context, in *struct {
			ListInput
			Service string `query:"service" maxLength:"63"`
		},
		) (*pageOutput[core.VolumeSnapshot], error) {
			v := s.State.View()
			all := state.VolumeSnapshots.All(v)
			if in.Service != "" {
				all = state.VolumeSnapshots.By(v, state.ByService, in.Service)
			}
			return page(in.ListInput, v.Seq(), all), nil
		})
	huma.Register(api, op(http.MethodGet, volumeSnapshotsPath+"/{snapshot}", "show-volume-snapshot", "One snapshot of volumes"),
		func(ctx context.Context, in *VolumeSnapshotInput) (*output[core.VolumeSnapshot], error) {
			found, err := state.VolumeSnapshots.Find(s.State.View(), core.VolumeSnapshotID(in.Service, in.Snapshot))
			return shown(ctx, s, found, err)
		})
	huma.Register(api, op(http.MethodPost, volumeSnapshotsPath, "save-volumes", "Take a snapshot of volumes"),
		func(ctx context.Context, in *struct {
			WriteInput
			ServiceInput
			Body volumeChoice
		},
		) (*output[core.VolumeSnapshot], error) {
			saved, err := s.Operations.SaveVolumes(ctx, s.meta(ctx, in.WriteInput, "volume.snapshot"), in.Service, in.Body.Volumes)
			return shown(ctx, s, saved, err)
		})
	huma.Register(api, op(http.MethodDelete, volumeSnapshotsPath+"/{snapshot}", "remove-volume-snapshot", "Delete a snapshot of volumes"),
		func(ctx context.Context, in *struct {
			WriteInput
			VolumeSnapshotInput
		},
		) (*applied, error) {
			a, err := s.Operations.RemoveVolumeSnapshot(ctx, s.meta(ctx, in.WriteInput, "volume.snapshot.remove"), in.Service, in.Snapshot)
			return s.applied(ctx, a, err)
		})
	huma.Register(api, op(http.MethodPost, volumeSnapshotsPath+"/{snapshot}/restore", "restore-volumes", "Put volumes back to a snapshot"),
		func(ctx context.Context, in *struct {
			WriteInput
			VolumeSnapshotInput
			Body volumeChoice
		},
		) (*output[core.VolumeRestore], error) {
			restore, err := s.Operations.RestoreVolumes(ctx, s.meta(ctx, in.WriteInput, "volume.restore"), in.Service, in.Snapshot, in.Body.Volumes)
			return shown(ctx, s, restore, err)
		})
	huma.Register(api, op(http.MethodGet, "/v1/services/{service}/volume-restore", "show-volume-restore", "The newest return of a service's volumes to a snapshot"),
		func(ctx context.Context, in *ServiceInput) (*output[core.VolumeRestore], error) {
			restore, err := state.VolumeRestores.Find(s.State.View(), in.Service)
			return shown(ctx, s, restore, err)
		})
}

// shown returns a value, or the problem.
func shown[T any](ctx context.Context, s *server, value T, err error) (*output[T], error) {
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	return &output[T]{Body: value}, nil
}
