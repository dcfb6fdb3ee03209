package services

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// keepRollouts is how many rollouts of a service stay as objects. The log keeps all of them.
const keepRollouts = 50

// collect deletes old rollouts of a service, and the checks and verdicts of ended ones. It reports whether there were
// any.
func collect(tx *state.Tx, view *rollout.View) bool {
	name, found := view.Service.Name, false
	for id, r := range state.Rollouts.By(tx, state.ByService, name) {
		if r.Number <= view.Service.Rollouts-keepRollouts {
			state.Rollouts.Delete(tx, id)
			found = true
		}
	}
	for id, c := range state.Checks.By(tx, state.ByService, name) {
		if r, ok := state.Rollouts.Get(tx, c.Rollout); !ok || r.Phase.Over() {
			state.Checks.Delete(tx, id)
			found = true
		}
	}
	for id := range state.Verdicts.By(tx, state.ByService, name) {
		if r, ok := state.Rollouts.Get(tx, id); !ok || r.Phase.Over() {
			state.Verdicts.Delete(tx, id)
			found = true
		}
	}
	return found
}

// maxSweep limits how many statuses one round of the sweeper deletes.
const maxSweep = 1000

// sweeper is the loop that deletes what agents have left behind.
type sweeper struct{ *loop.Term }

// Round deletes statuses without an instance or route: an agent may report once more while these are deleted. It also
// deletes the objects that removed nodes have written.
func (s sweeper) Round(ctx context.Context, _ loop.Due) (time.Duration, error) {
	meta := core.VerbStatusCollect.By(loop.Principal, "their instances or routes are gone")
	_, err := s.State.Update(ctx, meta, func(tx *state.Tx) error {
		n := 0
		for id := range orphans(tx, state.InstanceStatuses, func(s core.InstanceStatus) bool {
			return state.Instances.Seq(tx, s.ID) == 0
		}) {
			n++
			if n > maxSweep {
				return nil
			}
			state.InstanceStatuses.Delete(tx, id)
		}
		for id := range orphans(tx, state.RouteStatuses, func(s core.RouteStatus) bool {
			lease, shared := state.Leases.Get(tx, core.LeaseID(core.DriverTraffic, s.Driver, s.Target))
			return state.Routes.Seq(tx, s.Route) == 0 || state.IsRemoved(tx, s.Node) ||
				(shared && lease.Node != "" && lease.Node != s.Node)
		}) {
			n++
			if n > maxSweep {
				return nil
			}
			state.RouteStatuses.Delete(tx, id)
		}
		deleteRemovedNodes(tx)
		return nil
	})
	return 0, err
}

func orphans[T any](r state.Reader, table state.Table[T], is func(T) bool) map[string]struct{} {
	out := map[string]struct{}{}
	for id, v := range table.All(r) {
		if is(v) {
			out[id] = struct{}{}
		}
	}
	return out
}

// deleteRemovedNodes deletes the objects that removed nodes have written.
func deleteRemovedNodes(tx *state.Tx) {
	for name, m := range state.Members.All(tx) {
		if m.State != core.MemberRemoved {
			continue
		}
		state.Nodes.Delete(tx, name)
		state.NodeStatuses.Delete(tx, name)
		state.Machines.Delete(tx, name)
		for id := range state.Drivers.By(tx, state.ByNode, name) {
			state.Drivers.Delete(tx, id)
		}
	}
}
