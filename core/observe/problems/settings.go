package problems

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/startable"
	"github.com/instarhq/instar/core/observe/hosts"
	"github.com/instarhq/instar/core/state"
)

// leaderBlocks are read by the leader, so an election must not change them.
var leaderBlocks = []string{"sso", "acme", "derive"}

// settingsRisks returns the differences between nodes that matter. They have no values, because viewers read them.
func settingsRisks(v *state.View) (out []core.Risk) {
	sharers := map[string][]core.NodeSettings{} // by the path of a block
	for name, node := range state.Nodes.All(v) {
		settings, isRecorded := state.NodeSettings.Get(v, name)
		if !isRecorded || !isAnswering(v, name) {
			continue
		}

		for _, block := range sharedBlocks(v, &node) {
			sharers[block] = append(sharers[block], settings)
		}
		if settings.Edited {
			out = append(out, nodeRisk(name, core.ProblemSettingsDiffer, core.SeverityNotice,
				core.Hintf("check it there with `instard validate`, and restart instard; `%s` does both",
					core.Command("cluster configure", "DIR")),
				"the configuration of %s was edited, and takes effect at the next start of instard", name))
		}
	}

	for _, block := range slices.Sorted(maps.Keys(sharers)) {
		out = append(out, blockRisks(block, sharers[block])...)
	}
	return append(out, driverVersionRisks(v)...)
}

// strandedRisks names the services that run on a node whose settings do not let them start again.
func strandedRisks(v *state.View, reports []hosts.Report) (out []core.Risk) {
	for i := range reports {
		node, reasons := reports[i].Usage.Node, map[string]string{}
		for _, refusal := range reports[i].Stranded {
			// A node checks rarely, so the service may have another revision by now.
			if svc, _ := state.Services.Get(v, refusal.Service); startable.Needs(&svc, refusal.Revision) {
				reasons[svc.Name] = max(reasons[svc.Name], refusal.Reason) // the same one each time
			}
		}

		for _, name := range slices.Sorted(maps.Keys(reasons)) {
			r := serviceRisk(name, core.ProblemIrreplaceable, core.SeverityWarning,
				core.Hintf("allow it again, or apply a revision that does not need it. To see what has changed: %s",
					core.Command("node show", node, "-settings")), "service %s could not start again on %s: %s", name, node,
				reasons[name])
			r.Node = node
			out = append(out, r)
		}
	}
	return out
}

// sharedBlocks returns the paths of the blocks that a node must have in common with others.
func sharedBlocks(v *state.View, node *core.Node) (blocks []string) {
	if member, _ := state.Members.Get(v, node.Name); member.Role == core.RoleVoter {
		blocks = slices.Clone(leaderBlocks)
	}
	for _, t := range node.Targets {
		if t.Scope == core.ScopeCluster {
			blocks = append(blocks, fmt.Sprintf("%s.%s.%s", t.Kind, t.Driver, t.Name))
		}
	}
	return blocks
}

// blockRisks compares one block of some nodes.
func blockRisks(block string, nodes []core.NodeSettings) []core.Risk {
	differing := map[string]bool{}
	for _, node := range nodes {
		for path, value := range node.Values {
			isShared := strings.HasPrefix(path, block+".") && path != "acme.listen" // an address of the node
			hasOther := func(other core.NodeSettings) bool { return other.Values[path] != value }
			if isShared && slices.ContainsFunc(nodes, hasOther) {
				differing[path] = true
			}
		}
	}
	if len(differing) == 0 {
		return nil
	}

	paths := slices.Sorted(maps.Keys(differing))
	var like, unlike []string // the first node
	for _, node := range nodes {
		if slices.ContainsFunc(paths, func(path string) bool { return node.Values[path] != nodes[0].Values[path] }) {
			unlike = append(unlike, node.Node)
		} else {
			like = append(like, node.Node)
		}
	}
	return []core.Risk{core.Risk{
		Code: core.ProblemSettingsDiffer, Severity: core.SeverityWarning, Subject: block,
		Message: fmt.Sprintf("the settings of %s differ from those of %s: %s",
			listSome(unlike), listSome(like), listSome(paths)),
	}.WithHint("`%s` shows them, and `%s` changes them",
		core.Command("node show", unlike[0], "-settings"), core.Command("cluster configure", "DIR"))}
}

// driverVersionRisks names the drivers with several versions. Digests may differ, because architectures do.
func driverVersionRisks(v *state.View) (out []core.Risk) {
	nodes := map[string]map[string][]string{} // by driver and version
	for _, d := range state.Drivers.All(v) {
		if !isAnswering(v, d.Node) {
			continue
		}

		id := string(d.Kind) + "/" + d.Name
		if nodes[id] == nil {
			nodes[id] = map[string][]string{}
		}
		nodes[id][d.Version] = append(nodes[id][d.Version], d.Node)
	}

	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		var versions []string
		for _, version := range slices.Sorted(maps.Keys(nodes[id])) {
			versions = append(versions, version+" on "+listSome(nodes[id][version]))
		}
		if len(versions) > 1 {
			out = append(out, core.Risk{
				Code: core.ProblemSettingsDiffer, Severity: core.SeverityNotice, Subject: id,
				Message: "driver " + id + " has several versions: " + strings.Join(versions, "; "),
			}.WithHint("`%s` installs one on all nodes; an included driver needs `%s`",
				core.Command("cluster configure", "DIR", "-driver", "FILE"), core.Command("cluster upgrade")))
		}
	}
	return out
}
