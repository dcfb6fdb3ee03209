package rollout

import (
	"cmp"
	"time"

	"github.com/instarhq/instar/core"
)

// defaultProgress is the progress deadline of a spec that declares none.
const defaultProgress = 10 * time.Minute

// progressTimeout returns how long instances of a spec may take to become healthy.
func progressTimeout(s *core.Spec) time.Duration {
	return max(cmp.Or(s.Rollout.ProgressDeadline.Std(), defaultProgress), s.Rollout.StartDeadline.Std())
}

// holdTimeout returns how long a rollout that ends the old revision first may hold requests.
func holdTimeout(s *core.Spec) time.Duration {
	if d := s.Rollout.Hold.Std(); d > 0 {
		return d
	}
	return core.DefaultHold.Timeout.Std()
}

// recreateTimeout returns how long the instances of To may take to become healthy after the old ones have ended. If the
// service has routes, requests wait meanwhile, each as long as hold allows.
func (p *planner) recreateTimeout(r *core.Rollout) time.Duration {
	spec := p.v.spec(r.To)
	if d := spec.Rollout.StartDeadline.Std(); d > 0 {
		return d
	}
	if len(spec.Routes)+len(p.v.spec(r.From).Routes) == 0 || p.v.Ensemble != nil {
		return progressTimeout(spec)
	}
	return min(holdTimeout(spec), progressTimeout(spec))
}

// deadline returns when the rollout fails unless To makes progress. In a rolling rollout each batch has a deadline of
// its own. Time for tasks and for draining does not count.
func (p *planner) deadline(r *core.Rollout) time.Time {
	if r.Recreate && r.Deadline.IsZero() {
		return p.now.Add(p.recreateTimeout(r)) // the old revision has not ended yet
	}
	late, progress := p.afterAdoptions(r, r.Deadline.Add(p.taskTime(r))), progressTimeout(p.v.spec(r.To))
	if !r.Current().Replace {
		return late
	}
	if r.Phase >= core.RolloutSwitching && p.drainingMachine() != "" {
		return p.now.Add(progress) // poolFailure decides whether that is the fault of the new machines
	}
	if p.maxExpected(r) > r.Rolling.Made {
		return p.now.Add(progress) // the next batch has room only since now
	}
	for i := range p.v.Instances {
		inst := &p.v.Instances[i]
		if inst.Desired == core.DesiredRun || inst.Revision == r.To || !p.isAlive(i) {
			continue
		}
		if end := inst.Drain.Add(p.drainTimeout(inst)).Add(progress); end.After(late) {
			late = end
		}
	}
	return late
}

// maxExpected returns how many instances of To the surge allows now.
func (p *planner) maxExpected(r *core.Rollout) int {
	count := p.service.Count
	if r.Phase < core.RolloutSwitching {
		count = p.countBeforeSwitch(r)
	}
	all, _ := p.countAlive()
	return min(count, p.group(r.To).expected()+max(0, p.bounds(r).maxAlive-all))
}

// extendDeadline gives a rolling rollout another progress deadline when more instances of To exist, or are healthy,
// than ever before.
func (p *planner) extendDeadline(r *core.Rollout) {
	if r.Phase > core.RolloutSwitching {
		return
	}
	g := p.group(r.To)
	made, joined := g.expected(), g.healthy()
	for _, c := range p.out.Create {
		if c.Revision == r.To {
			made += c.Count
		}
	}
	if made <= r.Rolling.Made && joined <= r.Rolling.Joined {
		return
	}
	next := *r.Rolling
	next.Made, next.Joined = max(next.Made, made), max(next.Joined, joined)
	r.Rolling, r.Deadline = &next, p.now.Add(progressTimeout(p.v.spec(r.To)))
}

// taskTime returns how long the tasks before the switch have run, which moves the deadline.
func (p *planner) taskTime(r *core.Rollout) (took time.Duration) {
	for i := range p.v.Runs {
		run := &p.v.Runs[i]
		if run.Rollout != r.ID() || run.When != core.TaskBeforeStart && run.When != core.TaskBeforeSwitch {
			continue
		}
		if r.Recreate && r.Phase == core.RolloutVerifying && run.When == core.TaskBeforeStart {
			continue // it ran before the deadline was set
		}
		end := run.Ended
		if !run.State.Over() {
			end = p.now
		}
		took += max(0, end.Sub(run.Created))
	}
	return took
}

// correctFutureDates lets a phase begin now that has begun under a clock that was ahead. Otherwise its pause and its
// deadline would last until that date.
func (p *planner) correctFutureDates() {
	r := p.currentRollout()
	if r == nil {
		return
	}

	dates := []*time.Time{&r.Started, &r.PhaseAt, &r.SwitchedAt, &r.ConfirmedAt}
	if r.Canary != nil {
		canary := *r.Canary // the view keeps its own
		r.Canary, dates = &canary, append(dates, &canary.Since)
	}

	var ahead time.Duration
	for _, at := range dates {
		if core.IsFuture(*at, p.now) {
			ahead, *at = max(ahead, at.Sub(p.now)), p.now
		}
	}
	if ahead == 0 {
		return
	}

	if latest := p.now.Add(progressTimeout(p.v.spec(r.To))); r.Deadline.After(latest) {
		r.Deadline = latest
	}
	if r.Phase == core.RolloutRetiring && !p.service.KeepUntil.IsZero() {
		p.service.KeepUntil = p.service.KeepUntil.Add(-ahead)
	}
}
