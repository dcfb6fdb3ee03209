package spec

import (
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
)

func (s *serviceChecker) preference(p core.Preference, path ...string) {
	if p != "" && p != core.PreferNode {
		s.fault("Unknown preference", fmt.Sprintf("The only value of prefer is %q, not %q.", core.PreferNode, p), path...)
	}
}

// directPort checks what the declaration alone tells. core/deploy/support checks the drivers and the nodes.
func (s *serviceChecker) directPort(p core.Port) {
	var why string
	switch {
	case !p.Direct:
		return
	case !s.hasOneRightInstance():
		why = fmt.Sprintf("Nothing balances the calls to a direct port, so a caller must have one right instance. "+
			"Declare an ensemble, or instances = %q or %q. With several instances, use prefer = %q instead.",
			core.InstancesSingle, core.InstancesEveryNode, core.PreferNode)
	case p.CalledNumber() == 0:
		why = "Callers reach a direct port by a name and a number. Add the number, such as called_at = 5432."
	case s.spec.AllowFrom != nil:
		why = "Every program and container on the nodes can connect to a direct port, so allow_from would not protect " +
			"it. Remove one of the two."
	default:
		return
	}
	s.fault("The port cannot be direct", why, "port", p.Name, "direct")
}

// hasOneRightInstance reports whether a caller never has a choice between instances.
func (s *serviceChecker) hasOneRightInstance() bool {
	if s.spec.Single || s.spec.EveryNode {
		return true
	}

	// This is also what a rehearsal makes of a service on every node.
	isAlone := func(d core.Declared) bool { return d.Name == s.name && d.Count <= 1 && d.Scale == nil }
	rollout := &s.spec.Rollout
	return rollout.Strategy == core.StrategyRolling && rollout.MaxSurge.None() &&
		slices.ContainsFunc(s.set.Services, isAlone)
}

// nodeAddress refuses instance.node_address where a program that listens there would be open to all machines.
func (s *serviceChecker) nodeAddress(path ...string) {
	if !s.spec.HasDirectPort() {
		s.fault("No direct port", core.NodeAddressValue+" is for services that have a port with direct = true. "+
			"instar does not guard other ports at that address.", path...)
	}
}
