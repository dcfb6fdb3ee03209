package problems

import (
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/plugins/traffic/relay/plan"
)

// linkRisks returns the links between members that are broken although both members answer.
func linkRisks(v *state.View) (out []core.Risk) {
	detours := map[[2]string]core.Detour{} // both ends may report the same link
	for name, node := range state.Nodes.All(v) {
		for other, detour := range node.Detours {
			if isAnswering(v, name) && isAnswering(v, other) {
				detours[[2]string{min(name, other), max(name, other)}] = detour
			}
		}
	}

	byNames := func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }
	for _, ends := range slices.SortedFunc(maps.Keys(detours), byNames) {
		r := nodeRisk(ends[0], core.ProblemLink, core.SeverityWarning,
			core.Hintf("check the network between these machines"), "the link between %s and %s is broken", ends[0], ends[1])
		r.Next = "passes its own connections through " + detours[ends].Carrier + ", but no requests of customers"
		if detours[ends].Carrier == "" {
			r = nodeRisk(ends[0], core.ProblemLink, core.SeverityWarning,
				core.Hintf("compare the MTU of their interfaces with that of the network between them"),
				"the link between %s and %s drops large packets", ends[0], ends[1])
			r.Next = "sends small packets on its own connections, but not for requests of customers"
		}
		out = append(out, about(ends[1], r))
	}
	return out
}

// relayRisks returns the nodes whose relay others do not reach. It leaves out what a broken link explains.
func relayRisks(v *state.View) (out []core.Risk) {
	callers := map[string][]core.Node{} // by the node that is not reached
	for name, node := range state.Nodes.All(v) {
		for other := range node.Unreached {
			if isAnswering(v, name) && isAnswering(v, other) && !state.HasDetour(v, name, other) {
				callers[other] = append(callers[other], node)
			}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(callers)) {
		out = append(out, relayRisk(name, callers[name]))
	}
	return out
}

// relayHint says what to do if requests do not reach the instances of a node.
func relayHint(v *state.View, node string) core.Hint {
	for _, r := range relayRisks(v) {
		if r.Node == node {
			return r.Advice()
		}
	}
	return core.Hintf("check the network of %s", node)
}

// relayRisk blames a firewall only if no caller has seen anything that speaks against one.
func relayRisk(name string, callers []core.Node) core.Risk {
	var names []string
	var reason string
	isBlocked := true
	for i := range callers {
		names = append(names, callers[i].Name)
		isUnblocked := slices.Contains(callers[i].Unblocked, name)
		if isBlocked {
			reason = callers[i].Unreached[name]
		}
		isBlocked = isBlocked && !isUnblocked
	}

	r := nodeRisk(name, core.ProblemFirewall, core.SeverityWarning,
		core.Hintf("`instard check` on %s prints the rule that its firewall lacks", name),
		"requests from %s do not reach the instances on %s", listSome(names), name)
	r.Cause = &core.Failure{Message: reason}
	switch {
	case plan.IsCertificateRefused(reason):
		r.Code = core.ProblemNodeCertificate
		r.Subject = inTraffic
		r.SetHint(core.Hintf("check the clocks of these machines; `%s` names a member whose certificate is not valid",
			core.Command("cluster status")))
	case !isBlocked:
		r.Code = core.ProblemLink
		r.SetHint(core.Hintf("check the network between these machines, and the load of %s", name))
	}
	return r
}
