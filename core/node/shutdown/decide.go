package shutdown

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// What a node that shuts down waits for. These functions only read the state.

// ownInstances returns the instances that stop with a node's machine. Those of shared targets do not.
func ownInstances(r state.Reader, node string) (own []core.Instance) {
	shared := state.SharedTargets(r)
	for _, inst := range state.Instances.By(r, state.ByNode, node) {
		if !shared[rollout.Compute{Driver: inst.Driver, Target: inst.Target}] {
			own = append(own, inst)
		}
	}
	return own
}

// isOpen reports whether a node takes instances.
func isOpen(r state.Reader, node string) bool { return state.WhyClosed(r, node) == "" }

// moving says what is worth waiting for before a node stops its instances; empty: nothing. mayMove reports whether the
// leader can still replace some on other nodes.
func moving(r state.Reader, node string) (what string, mayMove bool) {
	for _, g := range state.AllReplicated(r) {
		move, _ := state.VolumeMoveOf(r, g.Service)
		_, isToCopy := state.ReplicaForMove(r, &move)
		if move.IsActive() && move.From == node && isToCopy {
			return "the move of " + g.Service + " to its copy on " + move.To, true
		}
	}
	if member := awaitedMember(r, node); member != "" {
		return member + ", without which its ensemble would have no majority", true
	}
	hasOthers := false
	for name := range state.Nodes.All(r) {
		hasOthers = hasOthers || name != node && isOpen(r, name)
	}
	checked := map[string]bool{}
	for _, inst := range ownInstances(r, node) {
		status, _ := state.InstanceStatuses.Get(r, inst.ID)
		run, _ := state.TaskRuns.Get(r, inst.Run)
		switch {
		case status.Phase.Over():
		case inst.Run != "" && !run.Terminal:
			return "the end of task " + inst.Run, true
		case inst.Run != "" || !hasOthers:
		case inst.Desired != core.DesiredRun:
			return "instances that drain", true
		case !checked[inst.Service] && isStartingElsewhere(r, node, inst.Service):
			return "instances that start on other nodes", true
		default:
			checked[inst.Service], mayMove = true, true
		}
	}
	return "", mayMove
}

// awaitedMember names a member on another node that is about to be ready, and that its ensemble needs when this node
// has stopped; empty: there is none.
func awaitedMember(r state.Reader, node string) string {
	isHere := func(inst *core.Instance) bool { return inst.Node == node }
	for _, e := range state.Ensembles(r) {
		if !state.IsEnsembleUp(r, e, nil) || state.IsEnsembleUp(r, e, isHere) {
			continue
		}

		for _, m := range state.EnsembleMembers(r, e) {
			svc, _ := state.Services.Get(r, m.Service)
			if !m.Ready && svc.Count > 0 && isOpen(r, m.Node) {
				return m.Service
			}
		}
	}
	return ""
}

// isStartingElsewhere reports whether an instance of a service starts on another node that stays.
func isStartingElsewhere(r state.Reader, node, service string) bool {
	for id, inst := range state.Instances.By(r, state.ByService, service) {
		status, _ := state.InstanceStatuses.Get(r, id)
		if inst.Node != node && inst.Desired == core.DesiredRun && !status.Verified && !status.Phase.Over() &&
			isOpen(r, inst.Node) {
			return true
		}
	}
	return false
}

// callersOf returns the services that must stop before a group.
func callersOf(calls state.Calls, group []instance) (callers []string) {
	for _, services := range calls.CallersFirst() {
		if slices.Contains(services, group[0].service) {
			break
		}
		for _, service := range services {
			reached := calls.Reached(service)
			if slices.ContainsFunc(group, func(inst instance) bool { return reached[inst.service] }) {
				callers = append(callers, service)
			}
		}
	}
	return callers
}

// isStoppingElsewhere reports whether an instance of some services still runs on another node that shuts down.
func isStoppingElsewhere(r state.Reader, node string, services []string) bool {
	for name, other := range state.Nodes.All(r) {
		if name == node || other.Shutdown == nil || !other.Shutdown.Ended.IsZero() {
			continue
		}
		for _, inst := range ownInstances(r, name) {
			if now, _ := state.StandingsOf(r).Of(&inst); now.Runs && slices.Contains(services, inst.Service) {
				return true
			}
		}
	}
	return false
}

// hasEnded reports whether the store has the end of a node's shutdown.
func hasEnded(r state.Reader, node string) bool {
	described, _ := state.Nodes.Get(r, node)
	return described.Shutdown != nil && !described.Shutdown.Ended.IsZero()
}
