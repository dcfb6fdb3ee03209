package problems

import (
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// failedRolloutAge is how long a failed rollout is a problem if the previous revision serves.
const failedRolloutAge = 24 * time.Hour

// rolloutRisks returns a problem if the latest rollout of a service has failed, or waits for a person.
func rolloutRisks(v *state.View, svc *core.Service, now time.Time) []core.Risk {
	r, found := state.Rollouts.Get(v, core.RolloutID(svc.Name, svc.Rollouts))
	if !found {
		return nil
	}
	id, isCanary := r.ID(), r.Phase == core.RolloutCanary && r.Canary != nil
	waits := func(command core.Remedy, what string) []core.Risk {
		p := serviceRisk(svc.Name, core.ProblemRolloutWaits, core.SeverityNotice, command.Hint(),
			"rollout %s %s", id, what)
		p.Subject, p.Since = id, r.PhaseAt
		return []core.Risk{p}
	}
	switch {
	case r.Phase == core.RolloutApproving, isCanary && r.Current().Approval != nil:
		return waits(core.Command("rollout approve", id), "waits for an approval")
	case isCanary && r.Canary.Paused != "":
		return waits(core.Command("rollout resume", id), "is paused")
	case isCanary && r.Current().Manual:
		return waits(core.Command("rollout promote", id), "waits for a promotion")
	case r.Phase != core.RolloutFailed && r.Phase != core.RolloutRolledBack,
		svc.Active > 0 && (r.AbortAsked != "" || now.Sub(r.PhaseAt).Abs() > failedRolloutAge):
		return nil
	}
	p := serviceRisk(svc.Name, core.ProblemRolloutFailed, core.SeverityNotice,
		core.Hintf("correct the declaration, and apply it again; details: %s", core.Command("rollout show", id)),
		"rollout %s has failed, so service %s stays at revision %d", id, svc.Name, svc.Active)
	if svc.Active == 0 {
		p.Severity, p.Message = core.SeverityWarning, "service "+svc.Name+" has never served: rollout "+id+" has failed"
	}
	if svc.Active == r.To {
		p.Message = fmt.Sprintf("rollout %s has failed, but service %s keeps revision %d, because no other one runs",
			id, svc.Name, r.To)
	}
	p.Subject, p.Since, p.Cause = id, r.PhaseAt, r.Failure
	return []core.Risk{p}
}

// evictionRisks returns a notice for as long as a revision would have stayed warm.
func evictionRisks(svc *core.Service, now time.Time) []core.Risk {
	if svc.Evicted == nil || !now.Before(svc.Evicted.Until) {
		return nil
	}
	return []core.Risk{serviceRisk(svc.Name, core.ProblemRollbackSlow, core.SeverityNotice, core.Hint{},
		"a rollback of service %s takes longer: revision %d has given its room to instances that serve",
		svc.Name, svc.Evicted.Revision)}
}
