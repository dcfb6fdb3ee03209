package problems

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// undestroyedRisks returns a problem for each service with instances that their driver cannot destroy. They may cost
// money, or hold a port or a volume. That includes tasks, and services that are being deleted.
func undestroyedRisks(v *state.View) (out []core.Risk) {
	var firsts []core.InstanceStatus
	counts := map[string]int{} // by service
	for _, status := range state.InstanceStatuses.All(v) {
		if status.Undestroyed == "" {
			continue
		}
		if counts[status.Service] == 0 {
			firsts = append(firsts, status)
		}
		counts[status.Service]++
	}

	for _, first := range firsts {
		r := serviceRisk(first.Service, core.ProblemNotDestroyed, core.SeverityWarning,
			core.Hintf("correct the cause on %s; for the output of the instance: %s", first.Node,
				core.Command("logs", first.ID)),
			"service %s has %s that could not be destroyed yet",
			first.Service, english.Count(counts[first.Service], "instance"))
		r.Cause = &core.Failure{Message: first.ID + " on " + first.Node + ": " + first.Undestroyed}
		r.Next = "keeps trying"
		out = append(out, r)
	}
	return out
}
