package rollout

import (
	"fmt"

	"github.com/instarhq/instar/core"
)

// A canary rollout gives the new revision a part of the requests before the switch, in steps with growing weights. The
// old revision is still the active one and keeps its size, so a canary that fails ends like a rollout that was never
// verified.

// canary executes one step: both revisions serve, until its time has passed or an operator ends it.
func (p *planner) canary(r *core.Rollout) (entered bool) {
	if why := p.canaryFailure(r); why != nil {
		p.beginWatch(r)
		return !p.waitForOld(r, why) && p.fail(r, why)
	}
	step, share := r.Current(), fmt.Sprintf("revision %d gets %d %% of the requests", r.To, r.Current().Weight)
	if lag := p.routesLag(); lag != "" {
		p.wait("%s: %s", share, lag)
		return false
	}
	if r.Canary.Since.IsZero() {
		next := *r.Canary
		next.Since = p.now
		r.Canary = &next
	}
	until := r.Canary.Since.Add(step.Pause.Std())
	healthy := p.group(r.To).healthy()
	switch {
	case healthy < p.service.Count:
		p.wait("%d of %d instances of revision %d are healthy%s", healthy, p.service.Count, r.To, p.failureDetail(r.To))
		return false
	case r.Canary.Promoted != "" && r.Canary.Paused == "": // also without a verdict
		return p.isApproved(r, until) && p.enterNext(r, r.Canary.Promoted)
	case r.Canary.Paused != "":
		p.waitForResume(r, share+"; "+r.Canary.Paused)
		return false
	case step.Approval != nil && !p.hasRequestsToShare(r): // there is nothing to measure
		return p.isApproved(r, until) && p.enterNext(r, "")
	case step.Manual:
		p.addWait(core.Wait{
			Kind: core.WaitForOperator, Text: share + " until an operator decides",
			Advice: ": instar rollout promote " + r.ID() + ", or abort",
		})
		return false
	case p.now.Before(until):
		p.wakeAt(until)
		p.wait("%s until %s", share, formatClock(until))
		return false
	case !p.passesAnalysis(r) || !p.isApproved(r, until):
		return false
	}
	return p.enterNext(r, "")
}

// hasRequestsToShare reports whether both revisions can get requests.
func (p *planner) hasRequestsToShare(r *core.Rollout) bool {
	return p.service.Count > 0 && r.FromCount > 0 && len(p.v.spec(r.From).Routes) > 0 && len(p.v.spec(r.To).Routes) > 0
}

// canaryFailure says why the new revision must not get requests any more; nil: it may.
func (p *planner) canaryFailure(r *core.Rollout) *core.Failure {
	if f := askedFailure(r); f != nil {
		return f
	}
	if f := p.forbiddenFailure(r); f != nil {
		return f
	}
	if f := p.servingFailure(r.To); f != nil {
		return f
	}
	if f := p.answersFailure(r); f != nil {
		return f
	}
	if f := p.analysisFailure(r); f != nil {
		return f
	}
	if r.Canary.Since.IsZero() {
		return nil
	}
	return p.refusal(r, r.Canary.Since.Add(r.Current().Pause.Std()))
}

// nextStep returns the index of the step after the current one. A canary that is promoted fully, or has no requests to
// share, skips its other steps, except those that need an approval.
func (p *planner) nextStep(r *core.Rollout) int {
	next := r.CurrentIndex() + 1
	for next < len(r.Steps) && r.Steps[next].Phase == core.RolloutCanary && r.Steps[next].Approval == nil {
		if full := r.Canary != nil && r.Canary.Full; !full && p.hasRequestsToShare(r) {
			break
		}
		next++
	}
	return next
}

// shareRequests sets the weights of the pools that serve during a canary step. Old revisions share what the new one
// does not get by the number of their endpoints.
func shareRequests(pools []core.Pool, r *core.Rollout) {
	old, endpoints := 0, 0
	for i := range pools {
		if pools[i].Weight > 0 && pools[i].Revision != r.To {
			old, endpoints = old+1, endpoints+len(pools[i].Endpoints)
		}
	}
	share := r.Current().Weight
	for i := range pools {
		switch pool := &pools[i]; {
		case pool.Weight == 0:
		case pool.Revision == r.To && old == 1:
			pool.Weight = share
		case pool.Revision == r.To:
			pool.Weight = share * endpoints
		case old == 1:
			pool.Weight = 100 - share
		default:
			pool.Weight = (100 - share) * len(pool.Endpoints)
		}
	}
}

// currentCanary returns the rollout in progress if it is in a canary step, else a conflict.
func currentCanary(v *View, verb string) (*core.Rollout, error) {
	r := v.currentRollout()
	if err := checkNotDeleted(v); err != nil {
		return nil, err
	}
	if r == nil {
		return nil, core.Errorf(core.CodeConflict, "service %q has no rollout in progress", v.Service.Name).
			WithObject(core.KindService, v.Service.Name).
			WithHint("`instar rollout list %s` shows those that have ended", v.Service.Name)
	}
	waitsInBake := r.Phase == core.RolloutBaking && r.Current().Analysis != nil
	if r.Phase != core.RolloutCanary && (verb != "promoted" || !waitsInBake) {
		return nil, core.Errorf(core.CodeConflict, "rollout %s cannot be %s: it is %s, and not in a canary step",
			r.ID(), verb, r.Phase).
			WithObject(core.KindRollout, r.ID()).WithHint("`%s` has its steps", core.Command("rollout show", r.ID()))
	}
	return r, nil
}

// waitForResume adds the wait of a paused canary.
func (p *planner) waitForResume(r *core.Rollout, text string) {
	kind := core.WaitForOperator
	if r.Canary.IsPausedByAnalysis() {
		kind = core.WaitForAnalysis
	}
	p.addWait(core.Wait{Kind: kind, Text: text, Advice: ". To go on: instar rollout resume " + r.ID()})
}

// Pause keeps a canary in its current step until Resume, Promote or Abort.
func Pause(v View, by string) (Change, error) {
	return changeCanary(&v, "paused", func(c *core.Canary) {
		c.Paused, c.PauseCause = "paused by "+by, core.PausedByOperator
	})
}

// Resume ends a pause. A step that lasts until an operator decides ends.
func Resume(v View, by string) (Change, error) {
	r, err := currentCanary(&v, "resumed")
	if err != nil {
		return Change{}, err
	}
	if r.Canary.Paused == "" && !r.Current().Manual {
		return Change{Service: v.Service, Note: fmt.Sprintf("rollout %s is not paused", r.ID())}, nil
	}
	return changeCanary(&v, "resumed", func(c *core.Canary) {
		if c.Paused == "" || c.IsPausedByAnalysis() {
			c.Promoted = "resumed by " + by
		}
		c.Paused, c.PauseCause = "", ""
	})
}

// Promote ends the current step of a canary at once, or all that are left: then the new revision gets every request. It
// also ends a bake that waits for its analysis.
func Promote(v View, full bool, by string) (Change, error) {
	return changeCanary(&v, "promoted", func(c *core.Canary) {
		c.Paused, c.PauseCause = "", ""
		c.Promoted, c.Full = "promoted by "+by, full
	})
}

func changeCanary(v *View, verb string, change func(*core.Canary)) (Change, error) {
	r, err := currentCanary(v, verb)
	if err != nil {
		return Change{}, err
	}
	changed, canary := *r, core.Canary{Step: r.CurrentIndex()}
	if r.Canary != nil {
		canary = *r.Canary
	}
	change(&canary)
	changed.Canary = &canary
	return Change{Service: v.Service, Ended: &changed}, nil
}
