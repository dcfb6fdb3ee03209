package planning

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// NextToInterrupt returns the instances that a drain with core.Drain.Interrupt must stop now. They cannot leave the
// node. They stop after everything else has left, because replacements on other nodes may need them to start. Callers
// stop before the services that they call.
func NextToInterrupt(r state.Reader, node string) []core.Instance {
	pinned, shared := Pinned(r, node), state.SharedTargets(r)
	calls := state.Calls{}
	var left []core.Instance
	for _, inst := range state.Instances.By(r, state.ByNode, node) {
		if shared[rollout.Compute{Driver: inst.Driver, Target: inst.Target}] {
			continue
		}
		if _, stays := pinned[inst.Service]; !stays || inst.Run != "" || inst.Desired != core.DesiredRun || inst.Interrupted {
			return nil
		}
		revision, _ := state.Revisions.Get(r, core.RevisionID(inst.Service, inst.Revision))
		calls.Add(inst.Service, &revision.Spec)
		left = append(left, inst)
	}
	if len(left) == 0 {
		return nil
	}
	first := calls.CallersFirst()[0]
	return slices.DeleteFunc(left, func(inst core.Instance) bool { return !slices.Contains(first, inst.Service) })
}
