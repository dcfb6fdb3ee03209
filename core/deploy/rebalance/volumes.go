package rebalance

import (
	"math"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// PlanRebalanceWithVolumes is PlanRebalance, and adds the moves of volumes that improve the balance after that. Each
// pauses a service, so instances without volumes move first.
func (b *Balancer) PlanRebalanceWithVolumes(services []string) (core.Rebalance, error) {
	return findMoves(b.state.View(), services, math.MaxInt, true)
}

// addVolumeMoves adds to a plan the instances that should move with their volumes. ledger has the earlier moves.
func addVolumeMoves(r state.Reader, plan *core.Rebalance, ledger *place.Ledger, instances []place.Movable) {
	var free []place.Movable
	for _, inst := range instances {
		if len(inst.Volumes) == 0 {
			continue
		}
		skipped := core.NotMoved{Service: inst.Service, Reason: whyNotRebalanced(r, &inst.Request)}
		if skipped.Reason == "" {
			inst.Volumes = nil
			free = append(free, inst)
		} else if !slices.Contains(plan.Skipped, skipped) {
			plan.Skipped = append(plan.Skipped, skipped)
		}
	}
	targets := slices.DeleteFunc(slices.Clone(planning.ComputeTargets(r)), func(t place.Target) bool {
		return !state.CanTransfer(r, t.Node)
	})
	for move := range ledger.Moves(free, targets) {
		if move.From.Node != move.To.Node {
			plan.Volumes = append(plan.Volumes, countMove(r, plan, move))
		}
	}
}

// whyNotRebalanced returns why the volumes of a service stay where they are; empty: they may move.
func whyNotRebalanced(r state.Reader, request *place.Request) string {
	service := request.Service
	if svc, _ := state.Services.Get(r, service); svc.Count > 1 || len(state.VolumeGroup(r, service)) > 1 {
		return "several instances share its volumes; `instar volume move SERVICE -to NODE` moves them together"
	}
	if state.HasVolumeJob(r, service) {
		return "a snapshot, a restore or a move of its volumes is in progress"
	}
	if _, err := (planning.Move{Service: service, From: request.Volumes[0].Node}).Target(r); err != nil {
		return err.Message
	}
	return ""
}
