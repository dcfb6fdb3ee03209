package planning

import (
	"fmt"
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// Quorum returns the reason why the cluster cannot spare a voter; empty: it can, or the node does not vote. voting are
// the nodes that vote now: a member with the role voter does so only after it has caught up. never: this changes only
// with more members.
func Quorum(r state.Reader, voting []string, node string) (why string, never bool) {
	if state.Members.Seq(r, node) == 0 || !slices.Contains(voting, node) {
		return "", false
	}
	intended, others := 0, 0
	for name, m := range state.Members.All(r) {
		if m.Role != core.RoleVoter || m.State != core.MemberActive {
			continue
		}
		intended++
		described, _ := state.Nodes.Get(r, name)
		if name != node && slices.Contains(voting, name) && described.Shutdown == nil && answers(r, name) {
			others++
		}
	}
	need := len(voting)/2 + 1
	if others >= need {
		return "", false
	}
	return fmt.Sprintf("without node %s only %d of %d voters would answer, and the cluster needs %d",
		node, others, len(voting), need), intended-1 < intended/2+1
}

// Pinned returns the services whose instances cannot leave a node, each with the reason.
func Pinned(r state.Reader, node string) map[string]string {
	out := map[string]string{}
	targets, shared := ComputeTargets(r), state.SharedTargets(r)
	for _, inst := range state.Instances.By(r, state.ByNode, node) {
		if inst.Run != "" || inst.Desired != core.DesiredRun {
			continue
		}
		revision, _ := state.Revisions.Get(r, core.RevisionID(inst.Service, inst.Revision))
		if revision.Spec.EveryNode {
			continue // it ends with its node
		}
		svc, _ := state.Services.Get(r, inst.Service)
		if inst.Revision == svc.Active && !shared[rollout.Compute{Driver: inst.Driver, Target: inst.Target}] &&
			!fitsElsewhere(&revision.Spec, targets, node) {
			out[inst.Service] = "no other node matches its compute target and constraints"
		}
		for i := range revision.Spec.Volumes {
			declared := &revision.Spec.Volumes[i]
			if vol, there := state.Volumes.Get(r, declared.ID(inst.Service)); there && vol.Exists() &&
				vol.Node == node && declared.StaysOnNode() {
				if why := whyPinned(r, &vol); why != "" {
					out[inst.Service] = why
				}
			}
		}
	}
	return out
}

// whyPinned returns why a volume keeps its service on its node; empty: a drain moves it.
func whyPinned(r state.Reader, vol *core.Volume) string {
	there := "its volume " + vol.ID() + " is there"
	if member, _ := state.Members.Get(r, vol.Node); member.Drain != nil && member.Drain.Interrupt {
		return there
	}
	if why := whyVolumesStay(r, vol.Service, vol.Node); why != "" {
		return there + " and cannot move (" + why + ")"
	}
	return ""
}

// fitsElsewhere reports whether a target of another node can take instances of a spec, when it has free resources.
func fitsElsewhere(spec *core.Spec, targets []place.Target, node string) bool {
	others := slices.DeleteFunc(slices.Clone(targets), func(t place.Target) bool { return t.Node == node })
	request := place.Request{
		Count: 1, Driver: spec.Compute.Driver, Target: spec.Compute.Target, Constraints: spec.Constraints,
	}
	places, _ := place.NewLedger().Place(request, others)
	return len(places) > 0
}

// Alone returns what would stop without a node: a service that cannot leave it, or a route that no other node carries;
// empty: nothing.
func Alone(r state.Reader, node string) string {
	pinned := Pinned(r, node)
	for _, service := range slices.Sorted(maps.Keys(pinned)) {
		if state.EnsembleOf(r, service) == nil { // the other members go on
			return fmt.Sprintf("service %s cannot leave node %s, as %s", service, node, pinned[service])
		}
	}
	routes := SoleRoutes(r, node)
	if len(routes) == 0 {
		return ""
	}
	return "no other node carries route " + routes[0]
}

// SoleRoutes returns the sorted names of the routes that only this node carries. A shared target forwards without the
// holder of its lease.
func SoleRoutes(r state.Reader, node string) []string {
	targets := trafficTargets(r)
	var routes []string
	for name, route := range state.Routes.All(r) {
		if route.Spec.Link != nil {
			continue // it is for the instances of this node
		}
		here, elsewhere := false, false
		for i := range targets {
			t := &targets[i]
			if !t.Healthy || !route.Spec.IsCarriedBy(t.Driver, t.Name) || route.Removed {
				continue
			}
			here, elsewhere = here || t.Node == node, elsewhere || t.Node != node || t.Shared
		}
		if here && !elsewhere {
			routes = append(routes, name)
		}
	}
	slices.Sort(routes)
	return routes
}

// Unplaced places the instances of a node on the other nodes, without regard to volumes. For each service with an
// instance that finds no place, it returns the reason.
func Unplaced(r state.Reader, node string) map[string]string {
	ledger, shared := place.NewLedger(), state.SharedTargets(r)
	lost, nodes := map[string]core.Instance{}, state.WithMachines(r, node)
	for id, inst := range state.Instances.All(r) {
		if !slices.Contains(nodes, inst.Node) || shared[rollout.Compute{Driver: inst.Driver, Target: inst.Target}] {
			ledger.Set(id, Claim(r, &inst))
		} else if inst.Run == "" && inst.Desired == core.DesiredRun {
			lost[id] = inst
		}
	}
	others := slices.DeleteFunc(slices.Clone(ComputeTargets(r)), func(t place.Target) bool {
		return slices.Contains(nodes, t.Node)
	})
	out := map[string]string{}
	for _, id := range machinesFirst(r, lost) {
		inst := lost[id]
		revision, _ := state.Revisions.Get(r, core.RevisionID(inst.Service, inst.Revision))
		machine, _ := state.Members.Get(r, inst.Node)
		getsNewMachine := machine.Pool != "" && out[machine.Pool] == ""
		if revision.Spec.EveryNode || getsNewMachine {
			continue
		}
		places, why := ledger.Place(requestAnywhere(inst.Service, inst.Revision, 1, &revision.Spec), others)
		if len(places) == 0 {
			out[inst.Service] = why
			continue
		}
		claim := Claim(r, &inst)
		claim.Key = places[0]
		ledger.Set(id, claim)
	}
	return out
}
