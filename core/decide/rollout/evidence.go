package rollout

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/answers"
)

// A revision can pass its health check and fail its clients. So the agents count the answers in every rollout, and a
// release that is plainly broken is taken back, also if its service declares nothing.

// Counting is what the judgement of a rollout's answers needs from outside its service.
type Counting struct {
	// IsComplete: all nodes report answers. While one is too old for that, the sums would mislead.
	IsComplete bool
	// DataRisk says why a rollback could hurt data: "it writes to volume db/data"; empty: it cannot.
	DataRisk string
}

// judgeAnswers returns the evidence of a rollout, and a failure if the traffic must return because of it. The evidence
// is nil if no answers are counted.
func (p *planner) judgeAnswers(r *core.Rollout) (*core.Evidence, *core.Failure) {
	if !p.v.hasCountedRoute(r.To) {
		return nil, nil
	}

	sum := p.v.sumAnswers(r)
	concern, compared := sum.Judge()
	evidence := &core.Evidence{New: sum.Total.New, Old: compared.Old, Concern: concern}
	if concern == "" {
		return evidence, nil
	}

	facts := describeErrors(r, compared, sum.Total.New)
	switch {
	case r.From == 0 || r.Kind == core.RolloutRollback || concern == core.ConcernBothFail:
		evidence.Warning = facts
	case p.isOldDown(r):
		evidence.Warning = fmt.Sprintf("%s; revision %d has no healthy instance to return to", facts, r.From)
	case concern == core.ConcernMoreErrors || p.hasOwnLimit(r):
		evidence.Warning = facts + "; to roll back: " + p.v.rollbackCommand(r)
	case p.v.Counting.DataRisk != "":
		evidence.Warning = fmt.Sprintf("%s. It is not rolled back, because %s. If revision %d can work with that data: %s",
			facts, p.v.Counting.DataRisk, r.From, p.v.rollbackCommand(r))
	default:
		return evidence, &core.Failure{Message: facts}
	}
	return evidence, nil
}

// isOldDown reports whether the old revision should have healthy instances, and has none. A rollback would wait for
// them, and keep the release from ending.
func (p *planner) isOldDown(r *core.Rollout) bool {
	return r.Current().Keep && r.FromCount > 0 && p.group(r.From).healthy() == 0
}

// hasOwnLimit reports whether the declaration says which errors end the current step.
func (p *planner) hasOwnLimit(r *core.Rollout) bool {
	declared := &p.v.spec(r.To).Rollout
	hasAnalysis := declared.Analysis != nil || r.Current().Analysis != nil
	return p.service.IgnoreErrors || declared.MaxErrorRate > 0 || hasAnalysis
}

// keepEvidence stores the evidence in the rollout. New numbers alone are worth no record, so they wait for another
// change of the rollout. The first warning of a broken revision does not wait, because an operator must act on it.
func (p *planner) keepEvidence() {
	r, stored := p.rollout, p.v.Rollout
	if r == nil || !isEvidenceOpen(stored) {
		return
	}

	evidence, _ := p.judgeAnswers(stored)
	if evidence == nil {
		return
	}
	if r.LeadsTo() != r.To {
		evidence.Warning = "" // the traffic returns already
	}

	// The statuses of a route are deleted with it, and those of a node with that.
	if r.Evidence != nil && r.Evidence.New.Requests > evidence.New.Requests {
		evidence.New = r.Evidence.New
	}
	if r.Evidence != nil && !stored.CountsAnswers() {
		evidence.Concern, evidence.Old = r.Evidence.Concern, r.Evidence.Old
	}

	isNews := isAlarm(evidence) && !isAlarm(r.Evidence) && r.Suspended == ""
	if isNews || !reflect.DeepEqual(r, stored) {
		r.Evidence = evidence
	}
}

// isEvidenceOpen reports whether more answers of the new revision can be reported.
func isEvidenceOpen(r *core.Rollout) bool {
	isReturning := r.Phase == core.RolloutRollingBack && r.Evidence != nil
	return r.CountsAnswers() || isReturning
}

func isAlarm(e *core.Evidence) bool {
	return e != nil && e.Concern == core.ConcernBroken && e.Warning != ""
}

// closeEvidence stores the latest numbers in a rollout that a newer one supersedes. Its warning is dropped, because the
// command in it would now undo the newer one.
func closeEvidence(v *View, ended *core.Rollout) {
	if v.Rollout.CountsAnswers() && v.hasCountedRoute(ended.To) {
		sum := v.sumAnswers(v.Rollout)
		concern, compared := sum.Judge()
		ended.Evidence = &core.Evidence{New: sum.Total.New, Old: compared.Old, Concern: concern}
	}
}

// hasCountedRoute reports whether a data plane counts HTTP requests to a revision.
func (v *View) hasCountedRoute(revision int) bool {
	return v.Counting.IsComplete && slices.ContainsFunc(v.spec(revision).Routes, func(route core.RouteSpec) bool {
		isDirect := route.Link != nil && v.spec(revision).PortNamed(route.Port).Direct
		return route.Protocol == core.ProtocolHTTP && !isDirect &&
			slices.ContainsFunc(v.targetsOf(&route), func(t *Target) bool { return !t.CountsNothing })
	})
}

// sumAnswers adds up the reports of all routes and nodes. What a node has reported before it died still counts.
func (v *View) sumAnswers(r *core.Rollout) (sum answers.Sum) {
	for i := range v.Routes {
		for j := range v.Routes[i].Statuses {
			if report := &v.Routes[i].Statuses[j].Answers; report.Rollout == r.ID() {
				sum.Add(report, r.CurrentIndex())
			}
		}
	}
	return sum
}

// describeErrors quotes the compared answers. They are fewer than the total if only the current step shows the fault.
func describeErrors(r *core.Rollout, c core.ComparedAnswers, total core.Answers) string {
	of := "of"
	if c.New.Requests < total.Requests {
		of = "of its last"
	}

	text := fmt.Sprintf("revision %d failed %d %s %d requests", r.To, c.New.Errors, of, c.New.Requests)
	if r.From == 0 || c.Old.Requests == 0 {
		return text
	}
	return fmt.Sprintf("%s, and revision %d failed %d of %d", text, r.From, c.Old.Errors, c.Old.Requests)
}

func (v *View) rollbackCommand(r *core.Rollout) string {
	if r.Environment != nil {
		return "instar rollback -environment " + r.Environment.Name
	}
	if v.spec(r.To).Ensemble != nil { // its members may number their revisions differently
		return "instar rollback " + v.declaredName()
	}
	return fmt.Sprintf("instar rollback %s -to %d", r.Service, r.From)
}
