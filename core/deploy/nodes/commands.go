package nodes

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
)

// Commands has the commands on nodes. All fields are required.
type Commands struct {
	Engine *deploy.Engine
	Now    func() time.Time
}

// DrainNode drains a node: it gets no new instances, and its instances are replaced on other nodes. With undo the node
// gets instances again; those that were replaced do not return.
func (c *Commands) DrainNode(ctx context.Context, meta core.Meta, node string, undo bool) (core.Applied, error) {
	receipt, err := c.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		m, ok := state.Members.Get(tx, node)
		patch, step := patchStepOf(tx, node)
		switch {
		case !ok || m.State == core.MemberRemoved:
			return ErrNoMember(tx, node)
		case undo && m.Drain == nil, !undo && m.Drain != nil && !m.Drain.IsForPatch(patch):
			// the drain of an operator replaces that of a patch
			return nil
		case undo && step == core.StepUpdating:
			return core.Errorf(core.CodeConflict, "patch %s is updating the machine of node %q, which may restart",
				patch, node).WithObject(core.KindMember, node).
				WithHint("wait until its command has ended: %s", core.Command("patch show", patch))
		case undo && m.State == core.MemberLeaving:
			return core.Errorf(core.CodeConflict, "node %q is leaving the cluster", node).WithObject(core.KindMember, node).
				WithHint("its removal cannot be cancelled; it can join again")
		}
		interrupts := m.Drain != nil && m.Drain.Interrupt
		m.Drain = nil
		if !undo {
			m.Drain = c.newDrain(meta, interrupts)
		}
		state.Members.Put(tx, node, m)
		return nil
	})
	if err != nil {
		return core.Applied{}, err
	}
	return core.Applied{Receipt: receipt}, nil
}

// InterruptNode is DrainNode, and it stops the instances that cannot move, after the others have left. They start again
// when the drain ends.
func (c *Commands) InterruptNode(ctx context.Context, meta core.Meta, node string) (core.Applied, error) {
	receipt, err := c.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		m, ok := state.Members.Get(tx, node)
		if !ok || m.State == core.MemberRemoved {
			return ErrNoMember(tx, node)
		}
		if err := state.CheckLevel(tx, "a drain that interrupts services", core.LevelGuards); err != nil {
			return err
		}
		if patch, _ := patchStepOf(tx, node); m.Drain != nil && m.Drain.Interrupt && !m.Drain.IsForPatch(patch) {
			return nil
		}
		m.Drain = c.newDrain(meta, true)
		state.Members.Put(tx, node, m)
		return nil
	})
	return core.Applied{Receipt: receipt}, err
}

func (c *Commands) newDrain(meta core.Meta, interrupts bool) *core.Drain {
	return &core.Drain{
		Since: c.Now().UTC().Round(0), By: meta.Principal, Reason: meta.Reason, Interrupt: interrupts,
		Purpose: core.DrainForOperator,
	}
}

// ErrNoMember explains why a node cannot be drained: it is standalone, or not part of the cluster.
func ErrNoMember(r state.Reader, node string) error {
	if _, exists := state.Nodes.Get(r, node); exists && !state.IsRemoved(r, node) {
		return core.Errorf(core.CodeConflict, "node %q is standalone: no other node can take its instances", node).
			WithObject(core.KindNode, node).
			WithHint("end its instances with `instar service scale SERVICE 0`, or let other machines join")
	}
	return core.Errorf(core.CodeNotFound, "the cluster has no node %q", node).WithObject(core.KindMember, node).
		WithHint("`instar node list` lists the nodes")
}

// Drained returns the progress of a drain. Instances of targets with cluster scope do not count: they continue, and
// another node takes them over.
func Drained(view *state.View, node string, now time.Time) (core.DrainView, error) {
	m, member := state.Members.Get(view, node)
	if _, exists := state.Nodes.Get(view, node); !exists && !member {
		return core.DrainView{}, ErrNoMember(view, node)
	}
	out := core.DrainView{Node: node, Drain: m.Drain, Left: []core.DrainLeft{}}
	shared, left, waits := state.SharedTargets(view), map[string]*core.DrainLeft{}, map[string]string{}
	for _, inst := range state.Instances.By(view, state.ByNode, node) {
		if shared[rollout.Compute{Driver: inst.Driver, Target: inst.Target}] {
			continue
		}
		if left[inst.Service] == nil {
			left[inst.Service] = &core.DrainLeft{Service: inst.Service}
		}
		left[inst.Service].Instances++
		if inst.Run != "" {
			waits[inst.Service] = "the end of task " + inst.Run
		}
		if inst.Desired != core.DesiredRun {
			left[inst.Service].Ending++
		}
	}
	for _, service := range planning.LeavingVolumes(view, node) {
		left[service] = cmp.Or(left[service], &core.DrainLeft{Service: service})
		waits[service] = cmp.Or(planning.AwaitedTurn(view, service, now), planning.DescribeMove(view, service, m.Drain))
	}
	for _, service := range planning.LeavingCopies(view, node) {
		left[service] = cmp.Or(left[service], &core.DrainLeft{Service: service})
		waits[service] = "a current copy of its volumes on another node"
	}
	pinned := planning.Pinned(view, node)
	for _, service := range slices.Sorted(maps.Keys(left)) {
		if state.EnsembleOf(view, service) == nil { // a member stops in place
			left[service].Pinned = pinned[service]
		}
		if out.Drain != nil {
			left[service].Waiting = cmp.Or(waits[service], planning.Waiting(view, service, now))
		}
		out.Left = append(out.Left, *left[service])
	}
	if out.Drain != nil {
		out.Volumes, out.Keeps = planning.StayingVolumes(view, node), planning.OtherDataOn(view, node)
		mustMove := func(v core.DrainVolume) bool { return state.EnsembleOf(view, v.Service) == nil }
		out.Done = len(out.Left) == 0 && (!slices.ContainsFunc(out.Volumes, mustMove) || out.Drain.Interrupt)
	}
	return out, nil
}

// RemoveUnknownNode removes a node that is not in the cluster since a single node was restored under another name: what
// ran there counts as gone.
func (c *Commands) RemoveUnknownNode(ctx context.Context, meta core.Meta, node string) (core.Applied, error) {
	receipt, err := c.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		if !state.IsUnknownNode(tx, node) {
			return core.Errorf(core.CodeNotFound, "no instance is on a node %q that is not in the cluster", node).
				WithObject(core.KindNode, node)
		}
		for _, inst := range state.Instances.By(tx, state.ByNode, node) {
			if _, shared := targets.ComputeLease(tx, inst.Driver, inst.Target); !shared {
				markGone(tx, &inst, c.Now())
			}
		}
		return nil
	})
	return core.Applied{Receipt: receipt}, err
}

// patchStepOf returns the patch that has a node out of service, and the state of the node in it; empty: there is none.
func patchStepOf(r state.Reader, node string) (id string, step core.PatchStepState) {
	for id, p := range state.Patches.All(r) {
		for i := range p.Nodes {
			if n := &p.Nodes[i]; n.Node == node && n.State.OutOfService() {
				return id, n.State
			}
		}
	}
	return "", ""
}
