package problems

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/observe/hosts"
)

// storeRisks returns the damage that nodes have found in their stores, and that no other node could repair.
func storeRisks(reports []hosts.Report) (out []core.Risk) {
	for i := range reports {
		node, damage := reports[i].Usage.Node, reports[i].Store
		if damage.Text == "" {
			continue
		}

		severity := core.SeverityWarning
		if damage.Severe {
			severity = core.SeverityCritical
		}
		out = append(out, nodeRisk(node, core.ProblemStoreDamaged, severity,
			core.Hintf("check the disk of %s, and run there: `%s`", node, core.Command("snapshot repair")),
			"the store of node %s is damaged: %s", node, damage.Text))
	}
	return out
}
