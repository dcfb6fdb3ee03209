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

	hint := "add a node with a traffic target in its subnet"
	if len(a.Unable) > 0 {
		hint = "keepalived does not work on " + english.And(a.Unable) + ": `instar status` says why"
	}
	return finding(core.SeverityCritical, hint, "no other reachable node can hold address %s", a.Address.Name)
}

// ofAddress names an address that does not have one known holder.
func ofAddress(a *core.AddressView) []core.Risk {
	const inspect = "`instar status` says why"
	switch name := a.Address.Name; {
	case len(a.Holders) == 1:
		return nil
	case len(a.Holders) > 1:
		return finding(core.SeverityCritical, inspect, "address %s is held by %s", name, english.And(a.Holders))
	case a.Address.Paused != "":
		return finding(core.SeverityWarning, inspect, "address %s is paused since a restore", name)
	case len(a.Unreachable) > 0:
		return finding(core.SeverityWarning, inspect, "the holder of address %s is unknown", name)
	default:
		return finding(core.SeverityCritical, inspect, "no node holds address %s", name)
	}
}
