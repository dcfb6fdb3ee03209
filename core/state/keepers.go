package state

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// artifactCopies is the number of nodes that keep each artifact.
const artifactCopies = 3

// ArtifactKeepers returns the nodes that keep all RollbackArtifacts of a compute driver: the first three that have the
// driver and are not down, voters first, and then by name. Every node computes the same list, so none is stored.
func ArtifactKeepers(r Reader, driver string) []string {
	var voters, workers []string
	for _, name := range NodesWithDriver(r, driver, core.NodeDown) {
		if member, _ := Members.Get(r, name); member.Role == core.RoleVoter {
			voters = append(voters, name)
		} else if member.Pool == "" { // a machine of a pool keeps nothing
			workers = append(workers, name)
		}
	}
	all := slices.Concat(voters, workers)
	return all[:min(len(all), artifactCopies)]
}

// NodesWithDriver returns the available nodes that have a compute driver, sorted. least is that of WhyUnavailable.
func NodesWithDriver(r Reader, driver string, least core.NodeState) (names []string) {
	isOfDriver := func(t core.Target) bool { return t.Kind == core.DriverCompute && t.Driver == driver }
	for name, node := range Nodes.All(r) {
		if slices.ContainsFunc(node.Targets, isOfDriver) && WhyUnavailable(r, name, least) == "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
