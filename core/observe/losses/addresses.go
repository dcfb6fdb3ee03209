package losses

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// ofHolder says whether another node would take an address from a node.
func ofHolder(a *core.AddressView, node string) []core.Risk {
	canTakeOver := func(other string) bool {
		return other != node && !slices.Contains(slices.Concat(a.Unreachable, a.Unable), other)
	}
	if !slices.Contains(a.Holders, node) || slices.ContainsFunc(a.Nodes, canTakeOver) {
		return nil
	}

	hint := core.Hintf("add a node with a traffic target in its subnet")
	if len(a.Unable) > 0 {
		hint = core.Hintf("keepalived does not work on %s: `%s` says why", english.And(a.Unable), core.Command("status"))
	}
	return finding(core.LossAddress, core.SeverityCritical, hint, "no other reachable node can hold address %s",
		a.Address.Name)
}

// ofAddress names an address that does not have one known holder.
func ofAddress(a *core.AddressView) []core.Risk {
	inspect := core.Hintf("`%s` says why", core.Command("status"))
	switch name := a.Address.Name; {
	case len(a.Holders) == 1:
		return nil
	case len(a.Holders) > 1:
		return finding(core.ProblemAddress, core.SeverityCritical, inspect, "address %s is held by %s", name,
			english.And(a.Holders))
	case a.Address.Paused != "":
		return finding(core.ProblemAddress, core.SeverityWarning, inspect, "address %s is paused since a restore", name)
	case len(a.Unreachable) > 0:
		return finding(core.ProblemAddress, core.SeverityWarning, inspect, "the holder of address %s is unknown", name)
	default:
		return finding(core.ProblemAddress, core.SeverityCritical, inspect, "no node holds address %s", name)
	}
}
