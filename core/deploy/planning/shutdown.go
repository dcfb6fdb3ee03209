package planning

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// derivedShutdowns has the nodes whose machines shut down or have shut down, sorted by name.
var derivedShutdowns = state.Derive(func(r state.Reader) (nodes []core.Node) {
	for name, node := range state.Nodes.All(r) {
		if node.Shutdown != nil && !state.IsRemoved(r, name) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}, core.KindNode, core.KindMember)

// ShuttingDown names a node whose machine shuts down and that still answers; empty: there is none.
func ShuttingDown(r state.Reader) string {
	for _, node := range derivedShutdowns.Of(r) {
		if status, _ := state.NodeStatuses.Get(r, node.Name); status.State == "" || status.State == core.NodeReady {
			return node.Name
		}
	}
	return ""
}

// AwaitsShutdown says which shutdown is the reason if instances of a spec find no place: one that is in progress, or
// that of the only node which can run them. Empty: none.
func AwaitsShutdown(r state.Reader, service string, spec *core.Spec) string {
	if node := ShuttingDown(r); node != "" {
		return "node " + node + " shuts down"
	}
	nodes := derivedShutdowns.Of(r)
	if len(nodes) == 0 {
		return ""
	}
	request := Request(r, service, 0, 1, spec)
	request.Resources = core.Resources{}
	targets := slices.Clone(ComputeTargets(r))
	fits := func() bool {
		places, _ := place.NewLedger().Place(request, targets)
		return len(places) > 0
	}
	if fits() {
		return ""
	}
	for i := range nodes {
		for j := range targets {
			if targets[j].Node == nodes[i].Name {
				targets[j].Closed = ""
			}
		}
		if fits() {
			return "node " + nodes[i].Name + " is shut down"
		}
	}
	return ""
}

// readShutdown returns rollout.View's Shutdown and Lacks.
func readShutdown(r state.Reader, v *rollout.View) (shutdown, lacks string) {
	if v.Rollout == nil || v.Rollout.Phase.Done() || v.Specs[v.Rollout.To] == nil {
		return "", ""
	}
	spec := v.Specs[v.Rollout.To]
	if v.Rollout.Suspended != "" {
		needs := state.Needs(spec)
		if i := slices.IndexFunc(needs, func(name string) bool {
			return name != v.Service.Name && state.IsAbsent(r, name, nil)
		}); i >= 0 {
			lacks = needs[i]
		}
	}
	return AwaitsShutdown(r, v.Service.Name, spec), lacks
}
