// Package rebalance moves instances to the nodes with most free capacity.
package rebalance

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// Engine is what a Balancer needs of deploy.Engine.
type Engine interface {
	Update(ctx context.Context, meta core.Meta, fn func(*state.Tx) error) (core.Receipt, error)
}

// Balancer plans and begins the moves.
type Balancer struct {
	state  *state.State
	engine Engine
}

// NewBalancer makes a Balancer.
func NewBalancer(st *state.State, engine Engine) *Balancer {
	return &Balancer{state: st, engine: engine}
}

// PlanRebalance returns the moves of instances that would balance the nodes, for the named services or for all.
func (b *Balancer) PlanRebalance(services []string) (core.Rebalance, error) {
	return findMoves(b.state.View(), services, math.MaxInt, false)
}

// CanRebalance reports whether a rebalance of all services would move an instance.
func (b *Balancer) CanRebalance() bool {
	plan, err := findMoves(b.state.View(), nil, 1, false)
	return err == nil && len(plan.Moves) > 0
}

// Rebalance makes these moves, a few at a time. Each instance is replaced on the node with most free capacity, and
// serves until its replacement does.
func (b *Balancer) Rebalance(ctx context.Context, meta core.Meta, services []string) (core.Applied, error) {
	if c := identity.CallerOf(ctx); c.Role == core.AccessDeployer && len(services) == 0 {
		return core.Applied{}, core.Errorf(core.CodeDenied, "%s may not rebalance all services", c.Principal).
			WithHint("name services of your token: instar service rebalance NAME…")
	}
	for _, service := range services {
		if err := identity.CallerOf(ctx).CheckScope(service); err != nil {
			return core.Applied{}, err
		}
	}
	receipt, err := b.engine.Update(ctx, meta, func(tx *state.Tx) error {
		plan, err := findMoves(tx, services, math.MaxInt, false)
		if err != nil {
			return err
		}
		for _, move := range plan.Moves {
			inst, _ := state.Instances.Get(tx, move.Instance)
			inst.AskReplacement("moved to a node with more free capacity, requested by " + meta.Principal)
			if move.Violation != "" {
				inst.AskReplacement("moved because " + move.Violation + ", requested by " + meta.Principal)
			}
			state.Instances.Put(tx, inst.ID, inst)
		}
		return nil
	})
	return core.Applied{Receipt: receipt}, err
}

// findMoves finds at most limit moves. It skips services whose instances are moving already.
func findMoves(r state.Reader, services []string, limit int, withVolumes bool) (core.Rebalance, error) {
	out := core.Rebalance{Moves: []core.Move{}, Nodes: map[string]int{}}
	chosen := map[string]core.Service{}
	for _, name := range services {
		svc, ok := state.Services.Get(r, name)
		if !ok {
			return out, cmp.Or(state.CheckNotEnsemble(r, name), state.ErrNoService(name))
		}
		chosen[name] = svc
	}
	if len(services) == 0 {
		for name, svc := range state.Services.All(r) {
			chosen[name] = svc
		}
	}
	for _, name := range slices.Sorted(maps.Keys(chosen)) {
		svc := chosen[name]
		if reason := ReasonNotToMove(r, &svc); reason != "" {
			out.Skipped = append(out.Skipped, core.NotMoved{Service: name, Reason: reason})
			delete(chosen, name)
		}
	}
	ledger := place.NewLedger()
	for id, inst := range state.Instances.All(r) {
		ledger.Set(id, planning.Claim(r, &inst))
		if inst.Run == "" {
			out.Nodes[inst.Node]++
		}
	}
	for name := range state.Nodes.All(r) {
		out.Nodes[name] += 0
	}
	for move := range ledger.Moves(movable(r, chosen), planning.ComputeTargets(r)) {
		out.Moves = append(out.Moves, countMove(r, &out, move))
		if len(out.Moves) == limit {
			return out, nil
		}
	}
	if withVolumes {
		addVolumeMoves(r, &out, ledger, movable(r, chosen))
	}
	for _, name := range slices.Sorted(maps.Keys(chosen)) {
		nameMisplaced(r, &out, chosen[name])
	}
	return out, nil
}

// countMove updates the numbers of instances in a plan, and returns the entry for a move.
func countMove(r state.Reader, plan *core.Rebalance, move place.Move) core.Move {
	inst, _ := state.Instances.Get(r, move.ID)
	plan.Nodes[move.From.Node]--
	plan.Nodes[move.To.Node]++
	return core.Move{Service: inst.Service, Instance: move.ID, From: move.From.Node, To: move.To.Node}
}

// nameMisplaced adds to a plan which instances of a service violate a constraint, whether they move or not.
func nameMisplaced(r state.Reader, plan *core.Rebalance, svc core.Service) {
	for _, m := range planning.MisplacedOf(r, &svc) {
		isIts := func(move core.Move) bool { return move.Instance == m.Instance }
		if i := slices.IndexFunc(plan.Volumes, isIts); i >= 0 {
			plan.Volumes[i].Violation = m.Reason
			continue
		}
		if i := slices.IndexFunc(plan.Moves, isIts); i >= 0 {
			plan.Moves[i].Violation = m.Reason
			continue
		}
		plan.Skipped = append(plan.Skipped, core.NotMoved{Service: svc.Name, Reason: fmt.Sprintf(
			"%s violates a constraint (%s), but it is not healthy, or no other node can run it", m.Instance, m.Reason)})
	}
}

// ReasonNotToMove returns why a service cannot be rebalanced now; empty: it can.
func ReasonNotToMove(r state.Reader, svc *core.Service) string {
	if svc.Deleting {
		return "it is being deleted"
	}
	if last, ok := state.Rollouts.Get(r, core.RolloutID(svc.Name, svc.Rollouts)); ok && !last.Phase.Done() {
		return "rollout " + last.ID() + " is in progress"
	}
	for _, inst := range state.Instances.By(r, state.ByService, svc.Name) {
		if inst.Desired == core.DesiredRun && inst.Reason != "" {
			return "some of its instances are being replaced already"
		}
	}
	return ""
}

// movable returns the instances that a rebalance may move, newest first, because older ones have warmer caches.
// Instances of targets with cluster scope do not belong to a node.
func movable(r state.Reader, services map[string]core.Service) []place.Movable {
	shared, standings := state.SharedTargets(r), state.StandingsOf(r)
	var found []core.Instance
	for _, inst := range state.Instances.All(r) {
		svc, chosen := services[inst.Service]
		if !chosen || inst.Revision != svc.Active || inst.Desired != core.DesiredRun || inst.Reason != "" ||
			inst.Run != "" || shared[rollout.Compute{Driver: inst.Driver, Target: inst.Target}] {
			continue
		}
		if now, _ := standings.Of(&inst); now.Healthy {
			found = append(found, inst)
		}
	}
	slices.SortStableFunc(found, func(a, b core.Instance) int { return b.Created.Compare(a.Created) })
	out := make([]place.Movable, 0, len(found))
	for i := range found {
		if rev, ok := state.Revisions.Get(r, core.RevisionID(found[i].Service, found[i].Revision)); ok {
			out = append(out, place.Movable{
				ID: found[i].ID, Request: planning.Request(r, found[i].Service, found[i].Revision, 1, &rev.Spec),
			})
		}
	}
	return out
}
