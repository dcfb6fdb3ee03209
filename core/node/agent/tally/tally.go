// Package tally turns the counters of one route in one data plane into the answers that a rollout is judged by, and
// decides when they are worth a record of the log.
package tally

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/answers"
	"github.com/instarhq/instar/sdk"
)

const (
	// poll is the interval at which a data plane is read while a rollout counts answers.
	poll = time.Second
	// lastCall is how long before the end of a bake the last report is sent, so that the leader has it in time.
	lastCall = 300 * time.Millisecond
)

// Tally counts the answers at one route of one data plane.
type Tally struct {
	counters counters
	latest   map[int]*latest // by revision

	counted    core.RouteAnswers
	isCounting bool      // the rollout of counted was in such a step at the previous reading
	stepSince  time.Time // when this node saw the current step begin

	reported   core.RouteAnswers
	reportedAt time.Time
}

// New returns a tally that continues the report of an earlier run of the daemon, which may be empty.
func New(stored core.RouteAnswers) *Tally {
	return &Tally{latest: map[int]*latest{}, counted: stored, reported: stored}
}

// Read takes a reading of the data plane. It needs readings between rollouts, too, to know the latest answers of the
// revision that the next one replaces. r is the newest rollout of the route's service, and active its active revision.
func (t *Tally) Read(seen *sdk.Observation, route *core.Route, r *core.Rollout, active int, now time.Time) {
	added, unserved := t.counters.advance(seen)

	// A revision in a crash loop has no endpoint that could count its failures. But what fails at a held route is the
	// effect of a rollout, or of scaling to zero.
	isJudged := r.CountsAnswers() && active == r.To
	if route.Hold == nil && !isJudged {
		added[active] = added[active].Plus(core.Answers{Requests: unserved, Errors: unserved})
	}
	t.remember(added, r)

	// The first reading of a rollout has the requests of its smoke checks, and the first of a daemon has all since the
	// start of the data plane.
	if t.isCounting && t.counted.Rollout == r.ID() {
		for _, period := range []*core.ComparedAnswers{&t.counted.Total, &t.counted.InStep} {
			period.New, period.Old = period.New.Plus(added[r.To]), period.Old.Plus(added[r.From])
		}
	}

	// A rolling rollout that goes back gives requests to its new revision until the last instance is replaced.
	wasCounting := t.isCounting
	isReturning := wasCounting && r.Phase == core.RolloutRollingBack
	isServing := r.CountsAnswers() && r.Suspended == ""
	t.isCounting = isServing || isReturning
	if !r.CountsAnswers() {
		return
	}

	// The errors around a suspension may be effects of the machine that shuts down.
	if t.counted.Rollout != r.ID() || r.Suspended != "" {
		t.counted = core.RouteAnswers{Rollout: r.ID()}
	}
	if t.counted.Step != r.CurrentIndex() {
		t.counted.Step, t.counted.InStep, t.stepSince = r.CurrentIndex(), core.ComparedAnswers{}, now
	}
	if !wasCounting {
		t.stepSince = now
	}
	if old := t.latest[r.From]; old != nil {
		t.counted.LatestOld = old.sum()
	}
}

// remember keeps the latest answers of the two revisions from which a rollout can start.
func (t *Tally) remember(added map[int]core.Answers, r *core.Rollout) {
	for revision := range t.latest {
		if revision != r.From && revision != r.To {
			delete(t.latest, revision)
		}
	}

	for _, revision := range []int{r.From, r.To} {
		if revision == 0 || added[revision].Requests == 0 {
			continue
		}
		if t.latest[revision] == nil {
			t.latest[revision] = &latest{}
		}
		t.latest[revision].add(added[revision])
	}
}

// Report returns the answers for the status of the route. They change only if that is worth a record, or if isFree
// says that the status is written anyway.
func (t *Tally) Report(r *core.Rollout, isFree bool, now time.Time) core.RouteAnswers {
	if isFree || t.isDue(r, now) {
		t.reported, t.reportedAt = t.counted, now
	}
	return t.reported
}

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

	isSame := is.Total == was.Total && is.LatestOld == was.LatestOld
	if isSame || !r.CountsAnswers() {
		return false
	}

	last := lastReport(r)
	if isLast := t.reportedAt.Before(last) && !now.Before(last); isLast || r.Suspended != "" {
		return true
	}

	waited := now.Sub(t.reportedAt)
	if waited < poll/2 {
		return false
	}
	return hasGrown(is.InStep.New, was.InStep.New) || waited >= t.reportedAt.Sub(t.stepSince)/2
}

// hasGrown reports whether a count has grown by half. Each of the first errors may be the one that decides.
func hasGrown(is, was core.Answers) bool {
	mayDecide := was.Requests < answers.Enough && is.Errors > 0 && is != was
	return mayDecide || 2*is.Requests > 3*was.Requests || 2*is.Errors > 3*was.Errors
}

// lastReport returns when the last report of a bake is due; zero in other steps.
func lastReport(r *core.Rollout) time.Time {
	if r.Phase != core.RolloutBaking {
		return time.Time{}
	}
	return r.ConfirmedAt.Add(r.Current().Pause.Std() - lastCall)
}

// NextReading returns the time until the next reading that a rollout needs; 0: none.
func NextReading(r *core.Rollout, now time.Time) time.Duration {
	if !r.CountsAnswers() && r.Phase != core.RolloutRollingBack {
		return 0
	}
	if left := lastReport(r).Sub(now); left > 0 {
		return min(left, poll)
	}
	return poll
}
