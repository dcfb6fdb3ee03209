package tally

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/answers"
)

const (
	// poll is the interval at which a data plane is read while a rollout counts answers.
	poll = time.Second
	// lastCall is how long before the end of a step the last report is sent, so that the leader has it in time.
	lastCall = 300 * time.Millisecond
)

// Report returns the answers for the status of the route. They change only if that is worth a record, or if isFree
// says that the status is written anyway.
func (t *Tally) Report(r *core.Rollout, isFree bool, now time.Time) core.RouteAnswers {
	if isFree || t.isDue(r, now) {
		t.reported, t.reportedAt = t.counted, now
	}
	return t.reported
}

// Counted returns the answers of the new revision in the latest rollout, whether they were reported or not.
func (t *Tally) Counted() core.Answers { return t.counted.Total.New }

// isDue reports whether the leader needs newer counts. Each report waits until a count or the age of the step has grown
// by half. So a bake of a month costs some dozen records, and one without requests none (I14).
func (t *Tally) isDue(r *core.Rollout, now time.Time) bool {
	is, was := t.counted, t.reported
	if was.Rollout != is.Rollout {
		was = core.RouteAnswers{}
	}
	if was.Step != is.Step {
		was.InStep = core.ComparedAnswers{}
	}

	waited := now.Sub(t.reportedAt)
	if r.WatchesReturn() {
		return is.Returned != was.Returned && waited >= poll/2
	}
	if !r.CountsAnswers() || !hasNews(&is, &was) {
		return false
	}

	last := lastReport(r)
	if isLast := t.reportedAt.Before(last) && !now.Before(last); isLast || r.Suspended != "" {
		return true
	}
	if waited < poll/2 {
		return false
	}

	mayHang := mayHangNow(is.Total, was.Total) || mayHangNow(is.InStep, was.InStep)
	return mayHang || hasGrown(is.InStep.New, was.InStep.New) || waited >= t.reportedAt.Sub(t.stepSince)/2
}

// hasNews reports whether a report would tell more than the last one. Time alone matters only to unserved requests.
func hasNews(is, was *core.RouteAnswers) bool {
	a := is.Total.New
	isAging := a.Late+a.Unknown+a.Abandoned > 0 && was.Total.Age.Std() < answers.HangAfter
	hasChanged := a != was.Total.New || is.Total.Old != was.Total.Old || is.LatestOld != was.LatestOld
	return isAging || hasChanged
}

// mayHangNow reports whether a period has just begun to show a hang. The sum of all nodes may show one earlier than
// any single node, so the age alone counts, too.
func mayHangNow(is, was core.ComparedAnswers) bool {
	isOfAge := is.New.Abandoned > 0 && is.Age.Std() >= answers.HangAfter && was.Age.Std() < answers.HangAfter
	begins := answers.Hangs(is) && !answers.Hangs(was)
	return isOfAge || begins
}

// hasGrown reports whether a count has grown by half. Each of the first errors may be the one that decides.
func hasGrown(is, was core.Answers) bool {
	byHalf := func(now, before uint64) bool { return 2*now > 3*before }

	lost := is.Errors + is.Abandoned
	mayDecide := was.Total() < answers.Enough && lost > 0 && is != was
	hasMore := byHalf(is.Total(), was.Total()) || byHalf(is.Served(), was.Served())
	return mayDecide || hasMore || byHalf(lost, was.Errors+was.Abandoned)
}

// lastReport returns when the last report of a step with a pause is due; zero in other steps.
func lastReport(r *core.Rollout) time.Time {
	pause := r.Current().Pause.Std()
	switch {
	case r.Phase == core.RolloutBaking:
		return r.ConfirmedAt.Add(pause - lastCall)
	case r.Phase == core.RolloutCanary && r.Canary != nil && !r.Canary.Since.IsZero():
		return r.Canary.Since.Add(pause - lastCall)
	}
	return time.Time{}
}

// NextReading returns the time until the next reading that a rollout needs; 0: none.
func NextReading(r *core.Rollout, now time.Time) time.Duration {
	if !r.CountsAnswers() && r.Phase != core.RolloutRollingBack && !r.WatchesReturn() {
		return 0
	}
	if left := lastReport(r).Sub(now); left > 0 {
		return min(left, poll)
	}
	return poll
}

// ForLevel14 returns a report without what members of version 1.0.0 do not know.
func ForLevel14(report core.RouteAnswers) core.RouteAnswers {
	plain := func(a core.Answers) core.Answers { return core.Answers{Requests: a.Requests, Errors: a.Errors} }
	both := func(c core.ComparedAnswers) core.ComparedAnswers {
		return core.ComparedAnswers{New: plain(c.New), Old: plain(c.Old)}
	}
	return core.RouteAnswers{
		Rollout: report.Rollout, Step: report.Step,
		Total: both(report.Total), InStep: both(report.InStep), LatestOld: plain(report.LatestOld),
	}
}
