package problems

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/observe/hosts"
	"github.com/instarhq/instar/core/state"
)

// unmeasuredRisks names the services that scale by a usage which their driver cannot measure.
func unmeasuredRisks(v *state.View, reports []hosts.Report) (out []core.Risk) {
	for name := range state.Scalings.All(v) {
		for i := range reports {
			why := reports[i].Unmeasured[name]
			if why == "" {
				continue
			}
			out = append(out, about("usage", serviceRisk(name, core.ProblemUnobserved, core.SeverityWarning,
				core.Command("scale explain", name).Hint(), "service %s may not scale, because %s", name, why)))
			break
		}
	}
	return out
}

// unreachedRisk describes an instance whose checks do not get through to it.
func (h *health) unreachedRisk(v *state.View, inst *state.UnwellInstance) core.Risk {
	name := h.svc.Name
	r := serviceRisk(name, core.ProblemInstanceUnreachable, criticalIf(h.isDown()),
		core.Hintf("open the way from %s to it. If the instance is broken: %s", inst.Node,
			core.Command("service restart", name)),
		"the health of service %s is unknown: its checks do not reach an instance", name)
	r.Since, r.Next = inst.Status.Updated, "keeps the instance until a replacement is healthy"
	if activeSpec(v, h.svc).Single {
		r.Next = "keeps the instance, because it may still serve"
	}
	return r
}
