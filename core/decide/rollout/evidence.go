package rollout

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/answers"
	"github.com/instarhq/instar/core/decide/undo"
)

// A revision can pass its health check and fail its clients. So the agents count the answers in every rollout, and a
// release that is plainly broken is taken back, also if its service declares nothing.

// Counting is what the judgement of a rollout's answers needs from outside its service.
type Counting struct {
	// IsComplete: all nodes report answers. While one is too old for that, the sums would mislead.
	IsComplete bool
	// HasOutcomes: all nodes also report the requests without an answer, and TCP connections.
	HasOutcomes bool
	// DataRisk says why a rollback could hurt data: "it writes to volume db/data"; empty: it cannot.
	DataRisk string
	// Obstacle returns what would refuse a rollback to a revision; nil: nothing would.
	Obstacle func(goal int, now time.Time) *undo.Obstacle
}

// answersFailure returns a failure if the traffic must return because of what the clients of To get.
func (p *planner) answersFailure(r *core.Rollout) *core.Failure {
	if !p.v.Counting.IsComplete {
		return p.reportedRateFailure(r)
	}

	j := p.v.judge(r)
	if j == nil || !p.mustTakeBack(r, j) {
		return nil
	}
	return &core.Failure{Message: j.facts}
}

// reportedRateFailure applies max_error_rate while a member is older than level 14, and so reports only its own rate.
func (p *planner) reportedRateFailure(r *core.Rollout) *core.Failure {
	limit := p.v.spec(r.To).Rollout.MaxErrorRate
	for i := range p.v.Routes {
		route := &p.v.Routes[i]
		for j := range route.Statuses {
			s := &route.Statuses[j]
			if rate := s.ErrorRate[r.To]; limit > 0 && rate > limit && s.Generation >= route.Generation {
				return &core.Failure{Message: fmt.Sprintf(
					"route %s at %s/%s: %.2f %% of the answers of revision %d are errors, %.2f %% are allowed",
					route.Name, s.Node, s.Target, 100*rate, r.To, 100*limit)}
			}
		}
	}
	return nil
}

// judgement is the verdict on the answers of a rollout so far.
type judgement struct {
	action   answers.Action
	evidence core.Evidence
	facts    string // the numbers of both revisions
}

// judge returns nil if no answers are counted.
func (v *View) judge(r *core.Rollout) *judgement {
	if !v.hasCountedRoute(r.To) {
		return nil
	}

	sum := v.sumAnswers(r)
	release := answers.Release{
		From: r.From, To: r.To, Limit: v.spec(r.To).Rollout.MaxErrorRate, IgnoresErrors: v.Service.IgnoreErrors,
	}
	verdict := sum.Judge(release)
	return &judgement{
		action: verdict.Action, facts: sum.Describe(&verdict, release),
		evidence: core.Evidence{New: sum.Total.New, Old: verdict.Compared.Old, Concern: verdict.Concern, Silent: sum.Silent},
	}
}

func (p *planner) mustTakeBack(r *core.Rollout, j *judgement) bool {
	isSafe := r.From != 0 && !p.isOldDown(r) && p.v.Counting.DataRisk == ""
	switch {
	case r.Kind == core.RolloutRollback:
		return false
	case j.action == answers.TakeBackSafe:
		return isSafe
	}
	return j.action == answers.TakeBack
}

// isOldDown reports whether the old revision should have healthy instances, and has none. A rollback would wait for
// them, and keep the release from ending.
func (p *planner) isOldDown(r *core.Rollout) bool {
	return r.Current().Keep && r.FromCount > 0 && p.group(r.From).healthy() == 0
}

// warn returns the warning for a revision that keeps its traffic in spite of a concern. r has the evidence.
func (p *planner) warn(r *core.Rollout, j *judgement) string {
	goal := undo.Goal(r)
	isNoBetter := goal == r.From && j.evidence.Concern == core.ConcernBothFail
	switch {
	case goal == 0 || r.Kind == core.RolloutRollback || isNoBetter:
		return j.facts
	case goal == r.From && p.isOldDown(r):
		return fmt.Sprintf("%s; revision %d has no healthy instance to return to", j.facts, r.From)
	}

	text, command := j.facts, undo.AdvisedCommand(r, p.v.ensembleName(r))
	sparesData := j.action == answers.TakeBackSafe && p.v.Counting.DataRisk != ""
	if sparesData {
		text += ". It is not rolled back, because " + p.v.Counting.DataRisk
	}

	var obstacle *undo.Obstacle
	if p.v.Counting.Obstacle != nil {
		obstacle = p.v.Counting.Obstacle(goal, p.now)
	}
	switch {
	case obstacle != nil:
		return text + ". " + obstacle.Advise(goal, command)
	case sparesData:
		return fmt.Sprintf("%s. If revision %d can work with that data: %s", text, goal, command)
	}
	return text + "; to roll back: " + command
}

// ensembleName returns the name of the ensemble to which the new revision belongs; empty: none.
func (v *View) ensembleName(r *core.Rollout) string {
	if v.spec(r.To).Ensemble == nil {
		return ""
	}
	return v.declaredName()
}

// keepEvidence stores the evidence in the rollout. New numbers alone are worth no record, so they wait for another
// change of the rollout. The first warning of a broken revision does not wait, because an operator must act on it.
func (p *planner) keepEvidence() {
	r, stored := p.rollout, p.v.Rollout
	if r == nil || !isEvidenceOpen(stored) {
		return
	}
	j := p.v.judge(stored)
	if j == nil {
		return
	}

	// The statuses of a route are deleted with it, and those of a node with that.
	evidence := &j.evidence
	if r.Evidence != nil && r.Evidence.New.Requests > evidence.New.Requests {
		evidence.New = r.Evidence.New
	}
	if r.Evidence != nil && !stored.CountsAnswers() {
		evidence.Concern, evidence.Old = r.Evidence.Concern, r.Evidence.Old
	}
	noteOldFailing(r, evidence.Old)

	if evidence.Concern != "" && r.LeadsTo() == r.To {
		judged := *r
		judged.Evidence = evidence
		evidence.Warning = p.warn(&judged, j)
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
	if j := v.judge(v.Rollout); j != nil && v.Rollout.CountsAnswers() {
		ended.Evidence = &j.evidence
	}
}

// hasCountedRoute reports whether a data plane counts requests to a revision.
func (v *View) hasCountedRoute(revision int) bool {
	return v.Counting.IsComplete && slices.ContainsFunc(v.spec(revision).Routes, func(route core.RouteSpec) bool {
		return len(v.countingTargets(revision, &route)) > 0
	})
}

// countingTargets returns the targets that count the requests of a route for a revision.
func (v *View) countingTargets(revision int, route *core.RouteSpec) []*Target {
	isKnownProtocol := v.Counting.HasOutcomes || route.Protocol == core.ProtocolHTTP
	if !isKnownProtocol || !answers.IsJudged(v.spec(revision), route) {
		return nil
	}
	return slices.DeleteFunc(v.targetsOf(route), func(t *Target) bool { return t.CountsNothing })
}

// sumAnswers adds up the reports of all routes and nodes. What a node has reported before it died still counts.
func (v *View) sumAnswers(r *core.Rollout) (sum answers.Sum) {
	for i := range v.Routes {
		route := &v.Routes[i]
		for j := range route.Statuses {
			s := &route.Statuses[j]
			if s.Answers.Rollout != r.ID() {
				continue
			}

			sum.Add(route.Name, &s.Answers, r.CurrentIndex())
			if v.Counting.HasOutcomes && v.isSilent(s) {
				sum.Silent++
			}
		}
	}
	return sum
}

// isSilent reports whether a data plane may have requests that its status lacks.
func (v *View) isSilent(s *core.RouteStatus) bool {
	if v.Nodes[s.Node].Off || s.Removed {
		return false
	}

	isReporting := slices.ContainsFunc(v.Targets, func(t Target) bool {
		isSame := t.Node == s.Node && t.Driver == s.Driver && t.Name == s.Target
		return isSame && t.Healthy
	})
	return !isReporting || v.Nodes[s.Node].State != NodeReady
}
