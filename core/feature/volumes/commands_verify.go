package volumes

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

type verifyInput struct {
	route.WriteInput
	route.ServiceInput
}

func (f *Feature) verifyRoutes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "show-volume-verification", Path: "GET /v1/services/{service}/volume-verification",
			Summary: "The last and the running comparisons of the copies of a service's volumes",
			Roles:   route.Everyone, Scope: route.PathService, Runs: route.OnLeader,
		}, func(ctx context.Context, in *route.ServiceInput) (core.VolumeVerification, error) {
			view := f.State.View()
			g, has := state.ReplicatedOf(view, in.Service)
			if !has {
				return core.VolumeVerification{}, errNotReplicated(in.Service)
			}
			return core.VolumeVerification{Copies: f.describe(ctx, view, g), Differed: g.Differed(view)}, nil
		}),
		route.Write(route.Operation{
			ID: "verify-volumes", Path: "POST /v1/services/{service}/volume-verification",
			Summary: "Compare the copies of a service's volumes with them, and repair the copies",
			Roles:   route.Operators, Scope: route.PathService, Verb: core.VerbVolumeVerify,
		}, func(ctx context.Context, meta core.Meta, in *verifyInput) (core.VolumeVerification, error) {
			return f.Verify(ctx, meta, in.Service)
		}),
	}
}

func errNotReplicated(service string) error {
	return core.Errorf(core.CodeNotFound, "service %q has no volume with copies", service).
		WithObject(core.KindService, service).
		WithHint("`instar volume list` shows the copies; copies = 2 in a volume block adds one")
}

// Verify asks the node of each copy for a comparison, unless a requested one runs there. A copy that cannot be compared
// has the reason as its Trouble.
func (f *Feature) Verify(ctx context.Context, meta core.Meta, service string) (core.VolumeVerification, error) {
	var begun core.VolumeVerification
	_, err := f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		g, err := findVerifiable(tx, service)
		if err != nil {
			return err
		}

		begun = core.VolumeVerification{Differed: g.Differed(tx)}
		for _, replica := range replicasOf(tx, g.Service) {
			trouble := state.WhyUnavailable(tx, replica.Node, core.NodeUnreachable)
			if replica.State == core.ReplicaEmpty {
				trouble = "it is not complete yet"
			}
			if trouble == "" && replica.Requested.IsZero() {
				replica.Requested = f.Now().UTC().Round(0)
				state.VolumeReplicas.Put(tx, replica.ID(), replica)
			}
			begun.Copies = append(begun.Copies, storedView(&replica, trouble))
		}
		return nil
	})
	return begun, err
}

// findVerifiable returns the group of a service, if a comparison can begin.
func findVerifiable(r state.Reader, service string) (state.Replicated, error) {
	g, has := state.ReplicatedOf(r, service)
	move, _ := state.VolumeMoveOf(r, service)
	switch silence := state.WhyUnavailable(r, g.Node, core.NodeUnreachable); {
	case !has:
		return g, errNotReplicated(service)
	case move.IsActive():
		return g, checkNoVolumeJob(r, service)
	case silence != "":
		return g, core.Errorf(core.CodeConflict, "the data of %s cannot be read: %s", service, silence).
			WithObject(core.KindNode, g.Node).WithHint("a comparison needs the volume and its copy")
	case !g.HasWholeCopy(r):
		return g, core.Errorf(core.CodeConflict, "service %q has no complete copy yet", service).
			WithObject(core.KindService, service).WithHint("`%s` says why", core.Command("status"))
	}
	return g, state.CheckLevel(r, "the comparison of copies", core.LevelVerified)
}
