package answers

import (
	"math"
	"time"

	"github.com/instarhq/instar/core"
)

const (
	// WarmUp is how long a good revision may leave its first clients without answers.
	WarmUp = 12 * time.Second
	// HangAfter is the time after which it shows that a revision hangs, and is not just warming up.
	HangAfter = 20 * time.Second
)

const (
	// beyondChance is the difference, in standard deviations, that two equal revisions exceed once in 700 releases.
	beyondChance = 3
	// A rise of the share of errors by less than smallRise is not worth a warning, however certain it is. One of
	// largeRise is, also if the old revision has too few answers for certainty.
	smallRise, largeRise = 0.01, 0.1
	// few is a number of requests that proves nothing.
	few = 4
)

// judgeFailing returns a concern if the new revision has failed at least half of enough requests in a period, or has
// left them without an answer.
func judgeFailing(period core.ComparedAnswers, hasOld bool) core.EvidenceConcern {
	hasFailed := judged(period.New) >= Enough && isHalfFailed(period.New)
	switch {
	case hasFailed && failsAlike(period):
		return core.ConcernBothFail
	case hasFailed:
		return core.ConcernBroken
	case !Hangs(period):
		return ""
	case IsFailing(period.Old):
		return core.ConcernBothFail
	case hasOld && provesHang(period):
		return core.ConcernBroken
	}
	return ""
}

// Hangs reports whether the new revision leaves its clients without answers, and has not stopped after a warm-up.
func Hangs(c core.ComparedAnswers) bool { return c.Age.Std() >= HangAfter && isHanging(afterWarmUp(c)) }

func afterWarmUp(c core.ComparedAnswers) core.Answers {
	a := c.New
	a.Abandoned -= min(a.Abandoned, c.AbandonedEarly)
	return a
}

// IsFailing reports whether half of the requests have failed, or the revision hangs. They may be too few for a verdict.
func IsFailing(a core.Answers) bool { return isHalfFailed(a) || isHanging(a) }

// isHalfFailed reports whether at least half of the requests have failed. A single error may be chance.
//
// Open requests count, too. Failures end at once and WebSockets late, so the ended ones alone would blame a good
// release.
func isHalfFailed(a core.Answers) bool { return a.Errors > 1 && 2*a.Errors >= judged(a) }

// isHanging reports whether at least half of the requests were lost, and less than a tenth were served.
func isHanging(a core.Answers) bool {
	return lost(a) > 1 && 2*lost(a) >= judged(a) && 10*a.Served() < judged(a)
}

// failsAlike reports whether the old revision is no better than a new one that fails. If both fail about half of their
// requests, chance alone decides which of them is above one half.
func failsAlike(c core.ComparedAnswers) bool {
	isUnwell := c.Old.Errors > 1 && 4*c.Old.Errors >= judged(c.Old)
	isAlike := isUnwell && deviations(c.New, c.Old, failedPart) < beyondChance
	return isHalfFailed(c.Old) || isAlike
}

// provesHang reports whether the new revision is to blame for the clients that leave. Those of long polls leave good
// revisions, too.
func provesHang(c core.ComparedAnswers) bool {
	// Clients that send one request after the other send few to a revision that hangs.
	if judged(c.New) < Enough {
		hasNoAnswer := c.New.Requests == 0 && c.New.Abandoned > few
		return hasNoAnswer && c.Old.Served() >= Enough && lostShare(c.Old) < 0.05
	}

	if c.Old.Total() == 0 {
		return true
	}

	// The answers to long polls come after the first clients have left. So this needs more certainty than errors do.
	fresh := afterWarmUp(c)
	isFarWorse := lostShare(fresh)-lostShare(c.Old) >= 0.3 && deviations(fresh, c.Old, lostPart) >= beyondChance+1
	return c.Old.Served() > 0 && isFarWorse
}

// hasRisen reports whether the new revision loses clearly more requests than the old one.
func hasRisen(c core.ComparedAnswers) bool {
	if lost(c.New) <= few {
		return false
	}

	rise := lostShare(c.New) - lostShare(c.Old)
	if rise >= largeRise && lostShare(c.New) >= 3*lostShare(c.Old) {
		return true
	}
	return rise >= smallRise && deviations(c.New, c.Old, lostPart) >= beyondChance
}

// isDoubtful reports whether the new revision serves far less than the old one did. That may be a fault, but slow
// reports and crawlers look the same.
func isDoubtful(c core.ComparedAnswers, hasOld bool) bool {
	fresh, old := withoutRecent(c.New), withoutRecent(c.Old)
	if c.Age.Std() < time.Second { // then all open requests are recent, also at a driver that cannot tell
		fresh.Waiting = 0
		fresh.Late = 0
		fresh.Unknown = 0
	}

	// If the old revision has served nothing either, that is how the service works.
	unanswered := fresh.Late + fresh.Abandoned + fresh.Unknown
	hasLeftOut := unanswered > 0 || fresh.Errors > 1
	isAllDeclined := hasOld && fresh.Total() > few
	if fresh.Served() == 0 && old.Total() == 0 {
		return hasLeftOut || isAllDeclined
	}
	if fresh.Served() == 0 && old.Served() > 0 && hasLeftOut {
		return true
	}
	return servesLess(fresh, old) || keepsMoreWaiting(fresh, old)
}

// servesLess reports whether the share of served requests has fallen to less than half.
func servesLess(fresh, old core.Answers) bool {
	unserved := func(a core.Answers) (n, of uint64) { return a.Total() - a.Served(), a.Total() }
	servedShare := func(a core.Answers) float64 { return 1 - share(unserved(a)) }

	n, _ := unserved(fresh)
	return n > few && 2*servedShare(fresh) < servedShare(old) && deviations(fresh, old, unserved) >= beyondChance
}

// keepsMoreWaiting reports whether requests pile up, as they do if only some of them hang, and their clients
// are patient.
func keepsMoreWaiting(fresh, old core.Answers) bool {
	return fresh.Late >= Enough/2 && fresh.Late >= 3*old.Late && share(fresh.Late, fresh.Total()) >= smallRise
}

func withoutRecent(a core.Answers) core.Answers {
	a.Waiting = a.Late
	return a
}

// judged returns the number of requests that a verdict is based on.
func judged(a core.Answers) uint64 { return a.Total() - a.Cancelled }

// ErrorRate returns the share of the requests that have failed.
func ErrorRate(a core.Answers) float64 { return share(a.Errors, judged(a)) }

// lost returns the number of requests that have failed or were abandoned.
func lost(a core.Answers) uint64 { return a.Errors + a.Abandoned }

func lostShare(a core.Answers) float64 { return share(lost(a), judged(a)) }

func share(n, of uint64) float64 { return min(1, float64(n)/float64(max(of, 1))) }

// A proportion counts the requests with a bad outcome, and those of which they are a part.
type proportion func(core.Answers) (n, of uint64)

func failedPart(a core.Answers) (n, of uint64) { return a.Errors, judged(a) }

func lostPart(a core.Answers) (n, of uint64) { return lost(a), judged(a) }

// deviations returns by how many standard deviations a proportion is greater in a than in b: a z-test.
func deviations(a, b core.Answers, part proportion) float64 {
	n, of := part(a)
	otherN, otherOf := part(b)
	pooled := share(n+otherN, of+otherOf)
	if min(of, otherOf) == 0 || pooled == 0 || pooled == 1 {
		return 0
	}

	variance := pooled * (1 - pooled) * (1/float64(of) + 1/float64(otherOf))
	return (share(n, of) - share(otherN, otherOf)) / math.Sqrt(variance)
}
