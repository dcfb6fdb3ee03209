package volumes

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// VolumeInput names a volume.
type VolumeInput struct {
	route.ServiceInput
	Volume string `path:"volume" maxLength:"63"`
}

type renameVolumeInput struct {
	route.WriteInput
	VolumeInput
	Body struct {
		To string `json:"to" maxLength:"127" doc:"The new id: SERVICE/VOLUME"`
	}
}

type removeVolumeInput struct {
	route.WriteInput
	VolumeInput
}

// VolumeSnapshotInput names a snapshot of a service's volumes.
type VolumeSnapshotInput struct {
	route.ServiceInput
	Snapshot string `path:"snapshot" maxLength:"63"`
}

// volumeChoice selects volumes of a service.
type volumeChoice struct {
	Volumes []string `json:"volumes,omitempty" maxItems:"1000" doc:"Names of volumes of the service; none: all"`
}

type listVolumeSnapshotsInput struct {
	route.ListInput
	Service string `query:"service" maxLength:"63"`
}

type saveVolumesInput struct {
	route.WriteInput
	route.ServiceInput
	Body volumeChoice
}

type removeVolumeSnapshotInput struct {
	route.WriteInput
	VolumeSnapshotInput
}

type restoreVolumesInput struct {
	route.WriteInput
	VolumeSnapshotInput
	Body volumeChoice
}

// Routes returns the operations on volumes and their snapshots.
func (f *Feature) Routes() []route.Route {
	return slices.Concat(f.volumeRoutes(), f.volumeSnapshotRoutes(), f.moveRoutes(), f.failoverRoutes(),
		f.lossRoutes(), f.revertRoutes(), f.verifyRoutes(), f.dataRoutes())
}

func (f *Feature) volumeRoutes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-volumes", Path: "GET /v1/volumes",
			Summary: "Volumes of services, with their nodes",
			Roles:   route.Everyone, Scope: route.EachItem, Shows: []core.Kind{core.KindVolume, core.KindVolumeReplica},
		}, f.listVolumes),
		route.JSON(route.Operation{
			ID: "show-volume", Path: "GET /v1/volumes/{service}/{volume}",
			Summary: "One volume",
			Roles:   route.Everyone, Scope: route.PathService,
		}, f.showVolume),
		route.Write(route.Operation{
			ID: "rename-volume", Path: "POST /v1/volumes/{service}/{volume}/rename",
			Summary: "Give the data of a volume to another name or service",
			Roles:   route.Operators, Scope: route.PathService, Verb: core.VerbVolumeRename,
		}, func(ctx context.Context, meta core.Meta, in *renameVolumeInput) (core.Applied, error) {
			return f.RenameVolume(ctx, meta, core.VolumeID(in.Service, in.Volume), in.Body.To)
		}),
		route.Write(route.Operation{
			ID: "remove-volume", Path: "DELETE /v1/volumes/{service}/{volume}",
			Summary: "Delete a volume with its data",
			Roles:   route.Operators, Scope: route.PathService, Verb: core.VerbVolumeRemove,
		}, func(ctx context.Context, meta core.Meta, in *removeVolumeInput) (core.Applied, error) {
			return f.RemoveVolume(ctx, meta, core.VolumeID(in.Service, in.Volume))
		}),
	}
}

func (f *Feature) volumeSnapshotRoutes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-volume-snapshots", Path: "GET /v1/volume-snapshots",
			Summary: "Snapshots of volumes",
			Roles:   route.Everyone, Scope: route.EachItem, Ensembles: true,
			Shows: []core.Kind{core.KindVolumeSnapshot, core.KindVolumeRestore, core.KindVolumeStatus},
		}, f.listVolumeSnapshots),
		route.JSON(route.Operation{
			ID: "show-volume-snapshot", Path: "GET /v1/services/{service}/volume-snapshots/{snapshot}",
			Summary: "One snapshot of volumes",
			Roles:   route.Everyone, Scope: route.PathService,
		}, func(_ context.Context, in *VolumeSnapshotInput) (core.VolumeSnapshot, error) {
			v := f.State.View()
			s, err := state.VolumeSnapshots.Find(v, core.VolumeSnapshotID(in.Service, in.Snapshot))
			return state.WithLoss(v, s), err
		}),
		route.Write(route.Operation{
			ID: "save-volumes", Path: "POST /v1/services/{service}/volume-snapshots",
			Summary: "Take a snapshot of volumes",
			Roles:   route.Deployers, Scope: route.PathService, Verb: core.VerbVolumeSnapshot, Ensembles: true,
		}, func(ctx context.Context, meta core.Meta, in *saveVolumesInput) (core.VolumeSnapshot, error) {
			return f.SaveVolumes(ctx, meta, in.Service, in.Body.Volumes)
		}),
		route.Write(route.Operation{
			ID: "remove-volume-snapshot", Path: "DELETE /v1/services/{service}/volume-snapshots/{snapshot}",
			Summary: "Delete a snapshot of volumes",
			Roles:   route.Operators, Scope: route.PathService, Verb: core.VerbVolumeSnapshotRemove, Ensembles: true,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *removeVolumeSnapshotInput) (core.Applied, error) {
			return f.RemoveVolumeSnapshot(ctx, meta, in.Service, in.Snapshot)
		}),
		route.Write(route.Operation{
			ID: "restore-volumes", Path: "POST /v1/services/{service}/volume-snapshots/{snapshot}/restore",
			Summary: "Put volumes back to a snapshot",
			Roles:   route.Deployers, Scope: route.PathService, Verb: core.VerbVolumeRestore, Ensembles: true,
		}, func(ctx context.Context, meta core.Meta, in *restoreVolumesInput) (core.VolumeRestore, error) {
			return f.RestoreVolumes(ctx, meta, in.Service, in.Snapshot, in.Body.Volumes)
		}),
		route.JSON(route.Operation{
			ID: "show-volume-restore", Path: "GET /v1/services/{service}/volume-restore",
			Summary: "The newest return of a service's volumes to a snapshot",
			Roles:   route.Everyone, Scope: route.PathService,
		}, func(_ context.Context, in *route.ServiceInput) (core.VolumeRestore, error) {
			return state.VolumeRestores.Find(f.State.View(), in.Service)
		}),
	}
}

type planMoveInput struct {
	route.ServiceInput
	To string `query:"to" required:"true" maxLength:"63" doc:"The node that gets the volumes"`
}

type moveVolumesInput struct {
	route.WriteInput
	route.ServiceInput
	Body struct {
		To string `json:"to" maxLength:"63" doc:"The node that gets the volumes"`
	}
}

type cancelMoveInput struct {
	route.WriteInput
	route.ServiceInput
}

func (f *Feature) moveRoutes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "show-volume-move", Path: "GET /v1/services/{service}/volume-move",
			Summary: "The newest move of a service's volumes",
			Roles:   route.Everyone, Scope: route.PathService, Shows: []core.Kind{core.KindVolumeMove},
		}, func(_ context.Context, in *route.ServiceInput) (core.VolumeMove, error) {
			move, there := state.VolumeMoveOf(f.State.View(), in.Service)
			if !there {
				return move, errNoMove(in.Service)
			}
			return move, nil
		}),
		route.JSON(route.Operation{
			ID: "plan-volume-move", Path: "GET /v1/services/{service}/volume-move/plan",
			Summary: "The move that would begin, or why it is refused",
			Roles:   route.Operators, Scope: route.PathService, Runs: route.OnLeader,
		}, func(ctx context.Context, in *planMoveInput) (core.VolumeMove, error) {
			return f.PlanMove(ctx, in.Service, in.To)
		}),
		route.Write(route.Operation{
			ID: "move-volumes", Path: "POST /v1/services/{service}/volume-move",
			Summary: "Move the volumes of a service to another node",
			Roles:   route.Operators, Scope: route.PathService, Verb: core.VerbVolumeMove,
		}, func(ctx context.Context, meta core.Meta, in *moveVolumesInput) (core.VolumeMove, error) {
			return f.MoveVolumes(ctx, meta, in.Service, in.Body.To)
		}),
		route.Write(route.Operation{
			ID: "cancel-volume-move", Path: "DELETE /v1/services/{service}/volume-move",
			Summary: "End a move or a failover of volumes before its switch",
			Roles:   route.Operators, Scope: route.PathService, Verb: core.VerbVolumeMoveCancel,
		}, func(ctx context.Context, meta core.Meta, in *cancelMoveInput) (core.Applied, error) {
			return f.CancelMove(ctx, meta, in.Service)
		}),
	}
}

type planFailoverInput struct {
	route.ServiceInput
	To string `query:"to" maxLength:"63" doc:"The node of the copy; empty: that of the newest one"`
}

func (f *Feature) failoverRoutes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "plan-volume-failover", Path: "GET /v1/services/{service}/volume-failover/plan",
			Summary: "The failover that would begin, with the writes that it loses",
			Roles:   route.Operators, Scope: route.PathService, Runs: route.OnLeader,
		}, func(ctx context.Context, in *planFailoverInput) (core.VolumeMove, error) {
			return f.PlanFailover(ctx, in.Service, in.To)
		}),
		route.Write(route.Operation{
			ID: "fail-over-volumes", Path: "POST /v1/services/{service}/volume-failover",
			Summary: "Start a service from a copy of its volumes; a silent node without guards must be off",
			Roles:   route.Operators, Scope: route.PathService, Verb: core.VerbVolumeFailover,
		}, func(ctx context.Context, meta core.Meta, in *moveVolumesInput) (core.VolumeMove, error) {
			return f.FailOver(ctx, meta, in.Service, in.Body.To)
		}),
	}
}

func volumeView(r state.Reader, vol core.Volume) core.VolumeView {
	view := state.VolumeView(r, vol)
	view.SnapshotReplaces = whySnapshotReplaces(r, &view)
	view.LastBackup = state.LastBackup(r, &vol)
	if drill, has := state.LastDrill(r, vol.Service); has && !view.LastBackup.IsZero() {
		view.LastDrill = &drill
	}
	return view
}

func (f *Feature) listVolumes(ctx context.Context, in *route.ListInput) (core.Page[core.VolumeView], error) {
	v := f.State.View()
	existing := route.Filter(state.Volumes.All(v), func(vol core.Volume) bool { return vol.Exists() })
	view := func(vol core.Volume) core.VolumeView { return volumeView(v, vol) }
	page := route.Page(ctx, *in, v.Seq(), route.Map(existing, view))
	f.addCopies(ctx, v, page.Items)
	return page, nil
}

func (f *Feature) showVolume(ctx context.Context, in *VolumeInput) (core.VolumeView, error) {
	v, id := f.State.View(), core.VolumeID(in.Service, in.Volume)
	vol, ok := state.Volumes.Get(v, id)
	if !ok || !vol.Exists() {
		return core.VolumeView{}, core.Errorf(core.CodeNotFound, "no volume %q", id).WithObject(core.KindVolume, id)
	}
	views := []core.VolumeView{volumeView(v, vol)}
	f.addCopies(ctx, v, views)
	return views[0], nil
}

func (f *Feature) listVolumeSnapshots(
	ctx context.Context, in *listVolumeSnapshotsInput,
) (core.Page[core.VolumeSnapshot], error) {
	v := f.State.View()
	all := state.OfNamed(v, state.VolumeSnapshots, in.Service)
	page := route.Page(ctx, in.ListInput, v.Seq(), all)
	for i := range page.Items {
		page.Items[i] = state.WithLoss(v, page.Items[i])
	}
	return page, nil
}
