package volumes

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// Data returns the places that have data of a service. It asks the nodes of its copies for their ages.
func (f *Feature) Data(ctx context.Context, service string) core.ServiceData {
	view := f.State.View()
	var measured []core.VolumeReplicaView
	if g, has := state.ReplicatedOf(view, service); has {
		measured = f.describe(ctx, view, g)
	}
	return planning.DataOf(view, service, measured, f.Now())
}

func (f *Feature) dataRoutes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "show-service-data", Path: "GET /v1/services/{service}/data",
			Summary: "The volumes, copies, volume snapshots and backup of a service, newest first",
			Roles:   route.Everyone, Scope: route.PathService,
		}, func(ctx context.Context, in *route.ServiceInput) (core.ServiceData, error) {
			data := f.Data(ctx, in.Service)
			data.Tasks = slices.DeleteFunc(state.DataTasks(f.State.View(), in.Service), func(t core.DataTask) bool {
				return !route.ReaderOf(ctx).MayRead(t.Service)
			})
			return data, nil
		}),
	}
}
