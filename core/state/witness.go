package state

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// IsWitness reports whether a node is there only for its vote: it is a voter without a compute target, and another
// voter has one. If no voter has one, the voters are the servers of workers, and are meant to do the leader's work.
func IsWitness(r Reader, node string) bool {
	if !isActiveVoter(r, node) || Nodes.Seq(r, node) == 0 || runsServices(r, node) {
		return false
	}
	for name := range Members.All(r) {
		if isActiveVoter(r, name) && runsServices(r, name) {
			return true
		}
	}
	return false
}

func isActiveVoter(r Reader, node string) bool {
	m, _ := Members.Get(r, node)
	return m.Role == core.RoleVoter && m.State == core.MemberActive
}

func runsServices(r Reader, node string) bool {
	n, _ := Nodes.Get(r, node)
	return slices.ContainsFunc(n.Targets, func(t core.Target) bool { return t.Kind == core.DriverCompute })
}

// Successors returns the voters that can lead instead of a node, with the witnesses last. The others are down, or shut
// down, too.
func Successors(r Reader, node string) []string {
	var fit, witnesses []string
	for name := range Members.All(r) {
		status, _ := NodeStatuses.Get(r, name)
		other, _ := Nodes.Get(r, name)
		answers := status.State == "" || status.State == core.NodeReady
		switch {
		case name == node || !isActiveVoter(r, name):
		case !answers || other.Shutdown != nil:
		case IsWitness(r, name):
			witnesses = append(witnesses, name)
		default:
			fit = append(fit, name)
		}
	}
	return append(fit, witnesses...)
}
