package volumes

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// A volume that is older than its copy is held: no instance, round or job uses it. The leader never chooses a side,
// because a person may have reverted the machine on purpose, and both sides may have writes that the other one lacks.

type acceptVolumesInput struct {
	route.WriteInput
	route.ServiceInput
	Body struct {
		Found time.Time `json:"found" doc:"The field reverted.found of a volume"`
	}
}

func (f *Feature) revertRoutes() []route.Route {
	return []route.Route{
		route.Write(route.Operation{
			ID: "accept-volumes", Path: "POST /v1/services/{service}/volume-revert/accept",
			Summary: "Go on with volumes that are older than their copies; the copies are set aside",
			Roles:   route.Operators, Scope: route.PathService, Verb: core.VerbVolumeAccept,
		}, func(ctx context.Context, meta core.Meta, in *acceptVolumesInput) (core.Applied, error) {
			return f.AcceptVolumes(ctx, meta, in.Service, in.Body.Found)
		}),
	}
}

// AcceptVolumes lets a service and its group go on with their reverted volumes. found names the revert, so that no
// operator accepts one without seeing it.
func (f *Feature) AcceptVolumes(
	ctx context.Context, meta core.Meta, service string, found time.Time,
) (core.Applied, error) {
	receipt, err := f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		if revert := state.RevertOf(tx, service); revert == nil || !revert.Found.Equal(found) {
			return core.Errorf(core.CodeNotFound, "service %q is not held for such a revert", service).
				WithObject(core.KindService, service).WithHint("`%s` lists the services that are held", core.Command("status"))
		}
		if move, _ := state.VolumeMoveOf(tx, service); move.IsActive() {
			return checkNoVolumeJob(tx, service)
		}

		g, _ := state.ReplicatedOf(tx, service)
		for _, name := range g.Volumes {
			vol, _ := state.Volumes.Get(tx, name.ID())
			vol.Reverted = nil
			vol.Accepted++
			state.Volumes.Put(tx, name.ID(), vol)
		}
		(&step{tx: tx}).clearBackoff(g.Services)
		return nil
	})
	return core.Applied{Receipt: receipt}, err
}

// noteRevert holds the volumes of a group if their node has reported that a copy is newer.
func (s *step) noteRevert(replica *core.VolumeReplica, g *state.Replicated) {
	newer, isReported := state.TakeRevertReport(s.tx, replica)
	if !isReported || replica.Source != g.Node {
		return
	}

	revert := core.VolumeRevert{Found: s.now}
	if known := state.RevertOf(s.tx, s.service); known != nil {
		revert = *known
	}
	if revert.IsNewerOn(newer.Node) {
		return
	}
	revert.Newer = append(slices.Clone(revert.Newer), newer)

	for _, name := range g.Volumes {
		vol, _ := state.Volumes.Get(s.tx, name.ID())
		vol.Reverted = &revert
		state.Volumes.Put(s.tx, name.ID(), vol)
	}
	s.tx.Describe(core.VerbVolumeReverted, "the volumes on "+g.Node+" are older than "+revert.Text())
}

// holdReverted ends the move and the instances that use reverted volumes. Each write to those would be one more that
// an operator must give up or merge.
func (s *step) holdReverted() {
	if state.RevertOf(s.tx, s.service) == nil {
		return
	}

	const why = "its volumes are older than their copy"
	if move, _ := state.VolumeMoveOf(s.tx, s.service); move.IsActive() && move.Failover == nil {
		(&step{tx: s.tx, service: move.Service, now: s.now}).failMove(&move, why)
		return
	}

	g, _ := state.ReplicatedOf(s.tx, s.service)
	s.stopUsers(state.Started(s.usersOf(&core.VolumeMove{Volumes: g.Volumes})), need{why: why})
}

// forgetRevert ends the hold of volumes that have no copies any more. The node of the newer copy sets that aside.
func (s *step) forgetRevert(replica *core.VolumeReplica) {
	for _, name := range replica.Volumes {
		vol, _ := state.Volumes.Get(s.tx, name.ID())
		if _, hasCopies := state.ReplicatedOf(s.tx, name.Service); vol.Reverted != nil && !hasCopies {
			vol.Reverted = nil
			state.Volumes.Put(s.tx, name.ID(), vol)
		}
	}
}
