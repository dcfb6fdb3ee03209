package volumes

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// interruptedNodes returns the nodes whose drains stop the instances that cannot move.
func interruptedNodes(r state.Reader) (nodes []string) {
	for name, m := range state.Members.All(r) {
		if m.Drain != nil && m.Drain.Interrupt {
			nodes = append(nodes, name)
		}
	}
	return nodes
}

// interrupt marks the next instances that must stop for a drain. The planner drains them like any other instance.
func (c *controller) interrupt(ctx context.Context) error {
	for _, node := range interruptedNodes(c.State.View()) {
		_, err := c.State.Update(ctx, core.VerbInstanceInterrupt.By(loop.Principal, ""), func(tx *state.Tx) error {
			if !slices.Contains(interruptedNodes(tx), node) {
				return nil
			}
			for _, inst := range planning.NextToInterrupt(tx, node) {
				if state.EnsembleOf(tx, inst.Service) != nil {
					continue // its planner stops it, in its turn
				}
				inst.Interrupted = true
				inst.AskReplacement("node " + node + " is drained, and the instance cannot move")
				state.Instances.Put(tx, inst.ID, inst)
				if svc, _ := state.Services.Get(tx, inst.Service); svc.Unplaced != nil &&
					state.InterruptedAt(tx, inst.Service) != "" {
					svc.Unplaced = nil // otherwise its routes would refuse requests instead of holding them
					state.Services.Put(tx, inst.Service, svc)
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
