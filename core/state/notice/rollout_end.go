package notice

import (
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
)

// describeEnd is describePhase for a rollout that is done. The phase alone does not say what runs, so it also reads
// the service after the record, which is nil if it is unknown.
func describeEnd(r, before *core.Rollout, svc *core.Service) (core.Severity, string) {
	if before != nil && before.Phase.Done() {
		return notable, "" // describeRetirement tells when the warm revision ends, which may be later or never
	}

	serves, why := fmt.Sprintf("revision %d serves", r.To), ""
	if svc != nil && svc.Count == 0 {
		serves = fmt.Sprintf("revision %d is active, without instances", r.To)
	}
	if r.Failure != nil {
		why = withReason(r.Failure.Message)
	}

	switch {
	case r.Phase.Good() && r.Result() == core.ResultBroken:
		return warning, fmt.Sprintf(" has ended: revision %d has the traffic, but fails most requests", r.To)
	case r.Result() == core.ResultDoubtful:
		return notable, " has ended with a warning: " + serves
	case r.Phase == core.RolloutRetiring && r.KeepsWarm():
		return notable, fmt.Sprintf(" is done: %s, revision %d stays warm", serves, r.From)
	case r.Phase.Good():
		return notable, " has succeeded: " + serves
	case r.Phase == core.RolloutRolledBack: // that does not verify the old revision, so it may not serve
		return warning, fmt.Sprintf(" is rolled back: revision %d has the traffic again%s", r.From, why)
	case r.Phase == core.RolloutSuperseded:
		return notable, " has ended early" + withReason(r.LastNote())
	case r.LeadsTo() == r.To:
		return warning, fmt.Sprintf(" has failed, but revision %d has the traffic, because no other one runs%s", r.To, why)
	}
	return warning, " has failed" + why
}

// describeRetirement tells that the warm revision of a service ends. It does not end if a rollback needs it.
func (w *writer) describeRetirement(now, before *core.Service, about core.Notice) {
	if before == nil || before.Previous == 0 {
		return
	}

	isNeeded := slices.Contains([]int{now.Previous, now.Active, now.Revision}, before.Previous)
	isEvicted := now.Evicted != nil && before.Evicted == nil
	if !isNeeded && !isEvicted && !now.Deleting {
		w.add(core.TopicRollout, notable, about, "service %s: revision %d is retired", now.Name, before.Previous)
	}
}
