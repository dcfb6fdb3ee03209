package volumes

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// The loss of an automatic failover is stored with each volume, because the next move replaces the failover, and the
// snapshot with the lost writes can be removed.

type acceptLossInput struct {
	route.WriteInput
	route.ServiceInput
	Body struct {
		Failovers []string `json:"failovers" minItems:"1" maxItems:"1000" doc:"The subjects of the problems writes_lost"`
	}
}

func (f *Feature) lossRoutes() []route.Route {
	return []route.Route{
		route.Write(route.Operation{
			ID: "accept-volume-loss", Path: "POST /v1/services/{service}/volume-loss/accept",
			Summary: "Accept that automatic failovers have lost writes; no data is deleted",
			Roles:   route.Operators, Scope: route.PathService, Verb: core.VerbVolumeLossAccept,
		}, func(ctx context.Context, meta core.Meta, in *acceptLossInput) (core.Applied, error) {
			return f.AcceptLoss(ctx, meta, in.Service, in.Body.Failovers)
		}),
	}
}

// AcceptLoss ends the problems of some failovers. They are named, so that no operator accepts a loss without seeing it.
func (f *Feature) AcceptLoss(
	ctx context.Context, meta core.Meta, service string, moves []string,
) (core.Applied, error) {
	receipt, err := f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		isNamed := func(l core.VolumeLoss) bool { return slices.Contains(moves, l.Move) }
		var found []string
		for id, vol := range state.Volumes.By(tx, state.ByService, service) {
			if slices.ContainsFunc(vol.Losses(), isNamed) {
				found = append(found, id)
			}
		}
		if len(found) == 0 {
			return core.Errorf(core.CodeNotFound, "service %q has no such loss, or it is accepted already", service).
				WithObject(core.KindService, service).WithHint("`%s` lists the losses", core.Command("status"))
		}

		for _, id := range found {
			deleteLosses(tx, id, isNamed)
		}
		return nil
	})
	return core.Applied{Receipt: receipt}, err
}

// addLoss notes a failover in its volume, unless an operator has accepted the loss before.
func (s *step) addLoss(vol *core.Volume, m *core.VolumeMove, snapshot string) {
	if m.Failover.Confirmed {
		return
	}
	loss := core.VolumeLoss{Move: m.Name, From: m.From, To: m.To, Ended: s.now, Failover: *m.Failover, Snapshot: snapshot}
	vol.Lost = &core.VolumeLosses{Failovers: append(slices.Clone(vol.Losses()), loss)}
}

// endRestoredLosses deletes the losses whose writes a restore has brought back.
func (s *step) endRestoredLosses(r *core.VolumeRestore) {
	isBack := func(l core.VolumeLoss) bool { return l.Snapshot == core.VolumeSnapshotID(r.Service, r.Snapshot) }
	if r.Fetched != "" { // Snapshot names a backup
		return
	}
	for _, name := range r.Volumes {
		deleteLosses(s.tx, core.VolumeID(r.Service, name), isBack)
	}
}

func deleteLosses(tx *state.Tx, id string, matches func(core.VolumeLoss) bool) {
	vol, _ := state.Volumes.Get(tx, id)
	left := slices.DeleteFunc(slices.Clone(vol.Losses()), matches)
	if len(left) == len(vol.Losses()) {
		return
	}

	vol.Lost = nil
	if len(left) > 0 {
		vol.Lost = &core.VolumeLosses{Failovers: left}
	}
	state.Volumes.Put(tx, id, vol)
}
