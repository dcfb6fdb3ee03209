package state

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// WhyClosed returns the reason why a node gets no new instances: "draining"; empty if it does.
func WhyClosed(r Reader, node string) string {
	if s, ok := NodeStatuses.Get(r, node); ok && s.State != core.NodeReady {
		return string(s.State)
	}
	switch m, ok := Members.Get(r, node); {
	case ok && m.State == core.MemberLeaving:
		return "leaving"
	case ok && m.State != core.MemberActive:
		return string(m.State)
	case ok && m.Drain != nil:
		return "draining"
	}
	if n, _ := Nodes.Get(r, node); n.Shutdown != nil {
		return "shutting down"
	}
	return ""
}

// IsRemoved reports whether a node was removed from the cluster. Its objects may still exist.
func IsRemoved(r Reader, node string) bool {
	m, ok := Members.Get(r, node)
	return ok && m.State == core.MemberRemoved
}

// SharedTargets returns the compute targets of cluster scope. Each has a lease object, also while no node holds the
// lease.
func SharedTargets(r Reader) map[rollout.Compute]bool {
	var out map[rollout.Compute]bool
	for _, l := range Leases.All(r) {
		if l.Kind != string(core.DriverCompute) {
			continue
		}
		if out == nil {
			out = map[rollout.Compute]bool{}
		}
		out[rollout.Compute{Driver: l.Driver, Target: l.Target}] = true
	}
	return out
}
