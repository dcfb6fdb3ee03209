package problems

import (
	"strconv"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// slowDrain is the time after which the drain of a machine is a problem, although none of its services has one.
const slowDrain = 15 * time.Minute

// poolRisks returns the machines of pools that should end, and whose instances do not leave. Such a drain has no
// deadline, so it would go on in silence.
func poolRisks(v *state.View, now time.Time) (out []core.Risk) {
	for name, m := range state.MachinesOfPools(v) {
		if m.Drain == nil || m.Drain.Purpose != core.DrainForPool || !isAnswering(v, name) {
			continue
		}
		for _, inst := range state.Instances.By(v, state.ByNode, name) {
			if why, hint := whyStays(v, &m, &inst, now); why != "" {
				r := serviceRisk(m.Pool, core.ProblemDrainBlocked, core.SeverityWarning, hint,
					"machine %s of the pool %s cannot end: %s", name, m.Pool, why)
				r.Subject, r.Since = name, m.Drain.Since
				out = append(out, r)
				break
			}
		}
	}
	return out
}

// whyStays says why an instance does not leave a machine; empty: it is just leaving.
func whyStays(v *state.View, m *core.Member, inst *core.Instance, now time.Time) (string, core.Hint) {
	svc, _ := state.Services.Get(v, inst.Service)
	pool, _ := state.Services.Get(v, m.Pool)
	mustMove := inst.Run == "" && inst.Desired == core.DesiredRun
	show := core.Hintf("`%s` says why", core.Command("service show", inst.Service))

	switch {
	case mustMove && svc.Unplaced != nil && state.Scalings.Seq(v, m.Pool) != 0:
		return "service " + inst.Service + " has no room elsewhere",
			core.Hintf("`%s` says why the pool does not grow", core.Command("scale explain", m.Pool))
	case mustMove && svc.Unplaced != nil:
		return "service " + inst.Service + " has no room elsewhere",
			core.Hintf("add a machine: %s", core.Command("service scale", m.Pool, strconv.Itoa(pool.Count+1)))
	case mustMove && svc.Backoff != nil && svc.Backoff.Until.After(m.Drain.Since):
		return "the replacements of service " + inst.Service + " fail", show
	case now.Sub(m.Drain.Since) < slowDrain:
		return "", core.Hint{}
	case inst.Run != "":
		run, _ := state.TaskRuns.Get(v, inst.Run)
		return "it waits for the end of task " + run.Task + " of " + inst.Service,
			core.Hintf("wait, or: %s", core.Command("task cancel", inst.Service, run.Task, run.Run))
	}
	return "it still runs " + inst.ID, show
}
