// Package answers judges a release by what its clients get. It needs no declaration and no waiting, so it recognises
// only what is plain, and what exceeds a declared limit. core/decide/analysis finds small differences, for services
// that ask for it.
package answers

import (
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
)

// Enough is the number of requests from which their share of errors counts.
const Enough = 20

// IsJudged reports whether the requests at a route say something about the revision with this spec.
func IsJudged(spec *core.Spec, route *core.RouteSpec) bool {
	if route.Link == nil {
		return !spec.IsDirectRoute(route) // the kernel passes those connections on, and no proxy sees their answers
	}

	// The members of an ensemble call each other also while they start and stop, and expect failures.
	isMember := func(caller string) bool { return slices.Contains(spec.Ensemble.Members(), caller) }
	return route.Port != "" && !spec.PortNamed(route.Port).Direct && !slices.ContainsFunc(route.Link.Callers, isMember)
}

// Sum has what all data planes have counted for one rollout.
type Sum struct {
	Total, InStep core.ComparedAnswers
	LatestOld     core.Answers
	Returned      core.Answers
	ByRoute       map[string]core.Answers // the total of the new revision
	Silent        int                     // data planes that have stopped reporting
}

// Add adds the report of a data plane for a route. step is the current one of the rollout.
func (s *Sum) Add(route string, report *core.RouteAnswers, step int) {
	s.Total = plus(s.Total, report.Total)
	s.LatestOld = s.LatestOld.Plus(report.LatestOld)
	s.Returned = s.Returned.Plus(report.Returned)
	if report.Step == step {
		s.InStep = plus(s.InStep, report.InStep)
	}

	if s.ByRoute == nil {
		s.ByRoute = map[string]core.Answers{}
	}
	s.ByRoute[route] = s.ByRoute[route].Plus(report.Total.New)
}

func plus(a, b core.ComparedAnswers) core.ComparedAnswers {
	return core.ComparedAnswers{
		New: a.New.Plus(b.New), Old: a.Old.Plus(b.Old),
		Age: max(a.Age, b.Age), AbandonedEarly: a.AbandonedEarly + b.AbandonedEarly,
	}
}

// Release is what a verdict needs to know besides the answers.
type Release struct {
	From, To int     // From is 0 for the first revision of a service
	Limit    float64 // max_error_rate; 0: none
	// IgnoresErrors is max_error_rate = 0.
	IgnoresErrors bool
}

// Verdict is what the answers show, and what follows from that.
type Verdict struct {
	Concern  core.EvidenceConcern
	Compared core.ComparedAnswers // the numbers that show it
	Action   Action
	// Route is the one that exceeds the limit, if the sum of all does not.
	Route string
	// IsOverLimit: the share of errors exceeds the declared limit.
	IsOverLimit bool
}

// Action is what a verdict asks of a rollout.
type Action int

// The actions.
const (
	Keep         Action = iota // the new revision keeps its traffic, with a warning if there is a concern
	TakeBackSafe               // the traffic returns, unless that could hurt data or the old revision cannot serve
	TakeBack                   // the traffic returns, as the declaration asks
)

// Judge returns the verdict. A declared limit adds to the rule for all releases, so a stricter limit is never weaker.
// Only a limit that allows what that rule forbids replaces it.
func (s *Sum) Judge(release Release) Verdict {
	v := s.findConcern(release.From != 0)

	if route, counted, isOver := s.findOverLimit(release.Limit); isOver {
		v.Action, v.IsOverLimit, v.Route = TakeBack, true, route
		v.Compared = s.withReference(s.Total)
		v.Compared.New = counted
		if v.Concern != core.ConcernBroken && v.Concern != core.ConcernBothFail {
			v.Concern = core.ConcernMoreErrors
		}
		return v
	}

	switch {
	case v.Concern != core.ConcernBroken, release.IgnoresErrors, release.Limit > 0.5:
	case release.Limit > 0:
		v.Action = TakeBack
	default:
		v.Action = TakeBackSafe
	}
	return v
}

// findConcern applies the rules that hold for all releases.
//
// The current step counts by itself, because many good answers of earlier steps would hide a revision that breaks
// under more load. All steps count together, too, because a service with few clients has too few answers in each.
func (s *Sum) findConcern(hasOld bool) Verdict {
	step, total := s.withReference(s.InStep), s.withReference(s.Total)
	inStep, inTotal := judgeFailing(step, hasOld), judgeFailing(total, hasOld)

	switch {
	// If both show the same, the totals are quoted, because the result of the rollout has them, too.
	case inStep != "" && inStep != inTotal:
		return Verdict{Concern: inStep, Compared: step}
	case inTotal != "":
		return Verdict{Concern: inTotal, Compared: total}
	case hasRisen(total):
		return Verdict{Concern: core.ConcernMoreErrors, Compared: total}
	case isDoubtful(total, hasOld), s.Silent > 0 && total.New.Served() == 0:
		return Verdict{Concern: core.ConcernFewerServed, Compared: total}
	}
	return Verdict{Compared: total}
}

// findOverLimit returns the answers that exceed a limit: those of all routes, or else of one.
func (s *Sum) findOverLimit(limit float64) (route string, counted core.Answers, isOver bool) {
	if IsOverLimit(s.Total.New, limit) {
		return "", s.Total.New, true
	}
	for _, name := range slices.Sorted(maps.Keys(s.ByRoute)) {
		if IsOverLimit(s.ByRoute[name], limit) {
			return name, s.ByRoute[name], true
		}
	}
	return "", core.Answers{}, false
}

// IsOverLimit reports whether more requests have failed than max_error_rate allows. A single error may be chance.
func IsOverLimit(a core.Answers, limit float64) bool {
	isTelling := judged(a) >= Enough && a.Errors > 1
	return limit > 0 && isTelling && ErrorRate(a) > limit
}

// withReference chooses the answers of the old revision to compare with. Those of the same period are best, because an
// outage of a database hits both revisions. But after a switch the old revision gets no requests.
func (s *Sum) withReference(period core.ComparedAnswers) core.ComparedAnswers {
	if judged(period.Old) < Enough && !isHalfFailed(period.Old) {
		period.Old = s.LatestOld
	}
	return period
}

// JudgeReturn says what the first answers of the old revision after an automatic rollback show. isLast: no more will
// be waited for.
func (s *Sum) JudgeReturn(isLast bool) core.ReturnState {
	after := s.Returned
	hasEnough := after.Requests+after.Abandoned >= Enough

	// An outage may end just after the return. Then only the first of these answers have failed.
	isWorse := lostShare(after) >= largeRise && deviations(after, s.LatestOld, lostPart) >= beyondChance
	switch {
	case !hasEnough && !isLast:
		return core.ReturnWatched
	case IsFailing(after), lost(after) > 1 && isWorse:
		return core.ReturnFails
	case hasEnough:
		return core.ReturnWorks
	}
	return core.ReturnUnknown
}
