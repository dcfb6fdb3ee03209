package rollout

import (
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
)

// The services of an environment switch together: their rollouts wait for each other at common points
// (core.CommonPoint). Together decides when all pass a point, and when all roll back.

// checkTogether refuses a rollout that cannot switch in one transaction with others.
func checkTogether(r *core.Rollout) error {
	if r.Rolling == nil && !r.Recreate && len(r.Others) == 0 {
		return nil
	}
	return core.Errorf(core.CodeConflict,
		"service %q replaces its instances one after the other, so it cannot switch together with environment %q",
		r.Service, r.Environment.Name).
		WithObject(core.KindService, r.Service).
		WithHint("wait until its rollout has ended: instar rollout list %s", r.Service)
}

// passes reports whether a rollout may pass a common point of its environment. A rollout without an environment always
// may.
func (p *planner) passes(r *core.Rollout, point core.CommonPoint) bool {
	e := r.Environment
	if e == nil || e.Passed >= point {
		return true
	}
	if r.AbortAsked == "" {
		p.reached = point
		p.wait("revision %d is %s; the other services of environment %s are not yet", r.To, point, e.Name)
	}
	return false
}

// mayLeave reports whether a rollout may leave its phase for step next.
func (p *planner) mayLeave(r *core.Rollout, next int) bool {
	switch {
	case r.Phase == core.RolloutVerifying && !p.passes(r, core.PointVerified):
		return false
	case next < len(r.Steps) && r.Steps[next].Phase == core.RolloutCanary:
		// its requests also reach the other new revisions
		return p.passes(r, core.PointApproved)
	case next < len(r.Steps) && r.Steps[next].Phase == core.RolloutSwitching:
		return p.passes(r, core.PointReady)
	case r.Phase == core.RolloutBaking:
		return p.passes(r, core.PointBaked)
	}
	return true
}

// mayRollBack reports whether a rollout may roll back after its switch. The rollouts of an environment do so together,
// so the cause is stored in AbortAsked, where Together finds it.
func (p *planner) mayRollBack(r *core.Rollout, why *core.Failure) bool {
	e := r.Environment
	if e == nil || e.Back {
		return true
	}
	abortFor(r, why)
	p.wait("rolls back together with the other services of environment %s: %s", e.Name, why.Message)
	return false
}

// storeReached stores the common point at which the rollout waits. If it waits no longer because it is not healthy any
// more, it gets a new progress deadline.
func (p *planner) storeReached() {
	r := p.currentRollout()
	if r == nil || r.Environment == nil {
		return
	}
	reached := max(r.Environment.Passed, p.reached)
	if reached == r.Environment.Reached {
		return
	}
	next := *r.Environment
	next.Reached = reached
	if reached < r.Environment.Reached && r.Phase < core.RolloutSwitching {
		r.Deadline = p.now.Add(progressTimeout(p.v.spec(r.To)))
	}
	r.Environment = &next
}

// Joint is the part of one service in a common step.
type Joint struct {
	View     View // with Change
	Change   Change
	Decision Decision
}

// Together decides the next common step of the rollouts of an environment. views are those of the services whose newest
// rollout belongs to it. All results must be written in one transaction. There are none if some services are not ready
// for the step.
func Together(views []View, now time.Time) []Joint {
	now = now.UTC().Round(0)
	if cause := commonFailure(views); cause != nil {
		return undoTogether(views, cause, now)
	}
	point := nextPoint(views)
	if point == 0 {
		return nil
	}
	var out []Joint
	for i := range views {
		r := openRollout(&views[i])
		if r == nil || r.Environment.Passed >= point {
			continue
		}
		changed, environment := *r, *r.Environment
		environment.Passed = point
		changed.Environment = &environment
		if r.SwitchedAt.IsZero() {
			changed.Deadline = now.Add(progressTimeout(views[i].spec(r.To)))
		}
		joint := joined(&views[i], &changed, now)
		if point == core.PointReady && !joint.hasSwitched() {
			return nil // an instance has failed since
		}
		out = append(out, joint)
	}
	return out
}

// openRollout returns the rollout of a view if it has common points left, or nil.
func openRollout(v *View) *core.Rollout {
	if r := v.currentRollout(); r != nil && r.Phase < core.RolloutRetiring {
		return r
	}
	return nil
}

// nextPoint returns the first point that not all rollouts have passed, if all have reached it, else 0.
func nextPoint(views []View) core.CommonPoint {
	least := core.PointBaked
	for i := range views {
		if r := openRollout(&views[i]); r != nil {
			least = min(least, r.Environment.Passed)
		}
	}
	point := least.Next()
	for i := range views {
		if r := openRollout(&views[i]); r != nil && max(r.Environment.Reached, r.Environment.Passed) < point {
			return 0
		}
	}
	return point
}

// jointFailure is the end of one rollout, which ends the others of its environment.
type jointFailure struct {
	service string
	text    string
}

// commonFailure says why the environment must not switch, or must roll back; nil: no rollout has failed.
func commonFailure(views []View) *jointFailure {
	for i := range views {
		r := views[i].Rollout
		if r == nil {
			continue
		}
		why := ""
		switch {
		case r.Phase == core.RolloutRetiring, r.Phase == core.RolloutSucceeded:
		case r.AbortAsked != "":
			why = r.AbortAsked
		case r.Phase < core.RolloutRetiring:
		case r.Failure != nil:
			why = r.Failure.Message
		default:
			why = r.Phase.String()
		}
		if why != "" { // the output of a service stays in its own rollout: a token may read only the others
			text := fmt.Sprintf("service %s of environment %s: %s", r.Service, r.Environment.Name, core.WithoutExcerpts(why))
			return &jointFailure{service: r.Service, text: text}
		}
	}
	return nil
}

// undoTogether ends the rollouts that have not switched, and rolls the others back. Those go back in one transaction,
// so all wait until each old revision has enough healthy instances.
func undoTogether(views []View, cause *jointFailure, now time.Time) []Joint {
	var back, wait []Joint
	ready := true
	for i := range views {
		r := openRollout(&views[i])
		if r == nil {
			continue
		}
		asked := *r
		if asked.AbortAsked == "" {
			asked.AskAbort(core.RolloutAbort{Cause: core.AbortedWithEnvironment, Service: cause.service}, cause.text)
		}
		if r.SwitchedAt.IsZero() {
			if r.AbortAsked == "" { // else its own planner ends it
				joint := joined(&views[i], &asked, now)
				back, wait = append(back, joint), append(wait, joint)
			}
			continue
		}
		if r.AbortAsked == "" {
			wait = append(wait, joined(&views[i], &asked, now))
		}
		environment := *r.Environment
		environment.Back = true
		asked.Environment = &environment
		joint := joined(&views[i], &asked, now)
		ready = ready && joint.hasGoneBack()
		back = append(back, joint)
	}
	if ready {
		return back
	}
	return wait
}

// joined plans the next step of a service after a change of its rollout.
func joined(v *View, changed *core.Rollout, now time.Time) Joint {
	change := Change{Service: v.Service, Ended: changed}
	view := v.With(change)
	return Joint{View: view, Change: change, Decision: Plan(view, now)}
}

// hasSwitched reports whether the service gives the traffic to its new revision in this step.
func (j *Joint) hasSwitched() bool {
	return j.Decision.Rollout != nil && !j.Decision.Rollout.SwitchedAt.IsZero()
}

// hasGoneBack reports whether the service gives the traffic back to its old revision in this step, or has none.
func (j *Joint) hasGoneBack() bool {
	return j.Decision.Rollout != nil && j.Decision.Rollout.Phase >= core.RolloutRollingBack
}

// settle ends a rollout that has switched, because its environment has a newer rollout. The new revision serves.
func settle(v View, reason string, now time.Time) Change {
	now = now.UTC().Round(0)
	c := Change{Service: v.Service}
	r := *v.Rollout
	keepWarm(&v, &c.Service, v.Rollout, now)
	v.addLink()
	closeEvidence(&v, &r)
	enterPhase(&r, core.RolloutSuperseded, reason, now)
	c.Ended = &r
	return c
}

// Rejoin keeps the rollout in progress of a service that a new rollout of its environment does not change: before its
// switch it becomes part of rollout number, after its switch it ends. It returns false if there is none.
func Rejoin(v View, number int, now time.Time) (Change, bool) {
	r := openRollout(&v)
	if r == nil || r.Environment == nil {
		return Change{}, false
	}
	if !r.SwitchedAt.IsZero() {
		return settle(v, fmt.Sprintf("environment %s has a newer rollout", r.Environment.Name), now), true
	}
	joined, environment := *r, *r.Environment
	environment.Number = number
	joined.Environment = &environment
	return Change{Service: v.Service, Ended: &joined}, true
}
