package rollout

import (
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/answers"
)

// An outage of a database during a bake looks like a broken release. To wait until that is certain would cost
// customers, so the traffic returns at once. The first answers of the old revision then show whether the release was
// the cause.

// healthWatch is how long a return without clients is watched. The health checks of the old revision fail at about the
// same time as those of the new one.
const healthWatch = 10 * time.Second

// beginWatch prepares the watch of a return for which the planner has found a cause. That of an operator needs none.
func (p *planner) beginWatch(r *core.Rollout) {
	isOwnCause := r.AbortAsked == "" && r.Kind != core.RolloutRollback
	if !isOwnCause || r.From == 0 || !p.v.Counting.HasOutcomes {
		return
	}

	sum := p.v.sumAnswers(r)
	if sum.Total.New.Total() > 0 || p.group(r.To).count(classUnhealthy) > 0 {
		r.Return = &core.RolloutReturn{State: core.ReturnWatched}
	}
}

// watchReturn judges the old revision after the rollout has ended.
func (p *planner) watchReturn() {
	r := p.rollout
	if r == nil {
		r = p.v.Rollout
	}
	if r == nil || !r.Phase.Over() || !r.WatchesReturn() {
		return
	}

	sum := p.v.sumAnswers(r)
	until := r.EndedAt.Add(core.ReturnWatch)
	if sum.Total.New.Total() == 0 {
		until = r.EndedAt.Add(healthWatch)
	}

	state := sum.JudgeReturn(!p.now.Before(until))
	if old := p.group(r.From); old.healthy() == 0 && old.count(classUnhealthy) > 0 {
		state = core.ReturnFails
	}
	if state == core.ReturnWatched {
		p.wakeAt(until)
		return
	}

	judged := *r
	judged.Return = &core.RolloutReturn{State: state, Answers: sum.Returned}
	if state == core.ReturnFails {
		blameOutage(&judged)
	}
	noteOldFailing(&judged, sum.Returned)
	p.rollout = &judged
}

// blameOutage corrects the record of a rollout whose old revision fails, too. It copies what it changes, because the
// view shares that.
func blameOutage(r *core.Rollout) {
	if r.Failure != nil {
		failure := *r.Failure
		failure.Message += "; " + answers.DescribeReturn(r.From, r.Return.Answers)
		r.Failure = &failure
	}
	if r.Evidence != nil {
		evidence := *r.Evidence
		evidence.Concern = core.ConcernBothFail
		r.Evidence = &evidence
	}
}

// describeReturn returns the reason of the record that ends a watch.
func describeReturn(r *core.Rollout) string {
	if r.HasMetOutage() {
		return answers.DescribeReturn(r.From, r.Return.Answers)
	}
	return fmt.Sprintf("after the return, revision %d served %d of %d requests",
		r.From, r.Return.Answers.Served(), r.Return.Answers.Total())
}
