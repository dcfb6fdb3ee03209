package problems

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// comparisonRisks returns the copies that have differed from their volumes, or could not be compared.
func comparisonRisks(v *state.View, g *state.Replicated) (out []core.Risk) {
	command := core.Command("volume verify", g.Service)
	if c := g.Differed(v); c != nil {
		out = append(out, serviceRisk(g.Service, core.ProblemCopyDiffered, core.SeverityWarning,
			core.Hintf("either side may have been damaged: check those files and both disks. Then: %s", command),
			"service %s: the copy of its volumes on %s has differed: %s", g.Service, c.Node, c.DifferenceText()))
	}

	for _, replica := range g.Replicas(v) {
		if c := replica.Comparison; c != nil && !c.IsComplete() {
			out = append(out, about(replica.Node, serviceRisk(g.Service, core.ProblemCopyUnverified, core.SeverityWarning,
				core.Hintf("to try again: %s", command),
				"service %s: the copy of its volumes on %s is not verified: %s", g.Service, replica.Node, c.Failure)))
		}
	}
	return out
}
