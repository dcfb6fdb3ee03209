// Package answers judges a release by the answers that its clients get. It needs no declaration and no waiting, so it
// recognises only what is plain. core/decide/analysis finds small differences, for services that ask for it.
package answers

import (
	"math"

	"github.com/instarhq/instar/core"
)

// Enough is the number of answers from which their share of errors counts.
const Enough = 20

// Sum has what all data planes have counted for one rollout.
type Sum struct {
	Total, InStep core.ComparedAnswers
	LatestOld     core.Answers
}

// Add adds the report of a data plane. step is the current one of the rollout.
func (s *Sum) Add(report *core.RouteAnswers, step int) {
	s.Total = plus(s.Total, report.Total)
	s.LatestOld = s.LatestOld.Plus(report.LatestOld)
	if report.Step == step {
		s.InStep = plus(s.InStep, report.InStep)
	}
}

func plus(a, b core.ComparedAnswers) core.ComparedAnswers {
	return core.ComparedAnswers{New: a.New.Plus(b.New), Old: a.Old.Plus(b.Old)}
}

// Judge returns what the answers show, and the numbers that show it.
//
// The current step counts by itself, because many good answers of earlier steps would hide a revision that breaks
// under more load. All steps count together, too, because a service with few clients has too few answers in each.
func (s *Sum) Judge() (core.EvidenceConcern, core.ComparedAnswers) {
	step, total := s.withReference(s.InStep), s.withReference(s.Total)
	inStep, inTotal := judgeFailing(step), judgeFailing(total)

	switch {
	// If both show the same, the totals are quoted, because the result of the rollout has them, too.
	case inStep != "" && inStep != inTotal:
		return inStep, step
	case inTotal == "" && hasRisen(total):
		return core.ConcernMoreErrors, total
	}
	return inTotal, total
}

// judgeFailing returns a concern if the new revision has failed at least half of enough requests in a period.
func judgeFailing(period core.ComparedAnswers) core.EvidenceConcern {
	switch {
	case period.New.Requests < Enough || !isHalfFailed(period.New):
		return ""
	case isOldFailing(period):
		return core.ConcernBothFail
	}
	return core.ConcernBroken
}

// withReference chooses the answers of the old revision to compare with. Those of the same period are best, because an
// outage of a database hits both revisions. But after a switch the old revision gets no requests.
func (s *Sum) withReference(period core.ComparedAnswers) core.ComparedAnswers {
	if period.Old.Requests < Enough && !isHalfFailed(period.Old) {
		period.Old = s.LatestOld
	}
	return period
}

// isHalfFailed reports whether at least half of the answers have failed. A single error may be chance.
func isHalfFailed(a core.Answers) bool { return a.Errors > 1 && 2*a.Errors >= a.Requests }

// isOldFailing reports whether the old revision is no better than a new one that fails. If both fail about half of
// their requests, chance alone decides which of them is above one half.
func isOldFailing(c core.ComparedAnswers) bool {
	isUnwell := c.Old.Errors > 1 && 4*c.Old.Errors >= c.Old.Requests
	isAlike := isUnwell && deviations(c) < beyondChance
	return isHalfFailed(c.Old) || isAlike
}

const (
	// beyondChance is the difference, in standard deviations, that two equal revisions exceed once in 700 releases.
	beyondChance = 3
	// A rise of the share of errors by less than smallRise is not worth a warning, however certain it is. One of
	// largeRise is, also if the old revision has too few answers for certainty.
	smallRise, largeRise = 0.01, 0.1
	// fewErrors is the number of errors that proves no rise.
	fewErrors = 4
)

func hasRisen(c core.ComparedAnswers) bool {
	if c.New.Errors <= fewErrors {
		return false
	}

	rise := share(c.New) - share(c.Old)
	if rise >= largeRise && share(c.New) >= 3*share(c.Old) {
		return true
	}
	return rise >= smallRise && deviations(c) >= beyondChance
}

func share(a core.Answers) float64 { return min(1, float64(a.Errors)/float64(max(a.Requests, 1))) }

// deviations returns by how many standard deviations the new revision has more errors: a z-test of two proportions.
func deviations(c core.ComparedAnswers) float64 {
	pooled := share(c.New.Plus(c.Old))
	if c.Old.Requests == 0 || pooled == 0 || pooled == 1 {
		return 0
	}

	variance := pooled * (1 - pooled) * (1/float64(c.New.Requests) + 1/float64(c.Old.Requests))
	return (share(c.New) - share(c.Old)) / math.Sqrt(variance)
}
