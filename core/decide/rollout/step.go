package rollout

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// runStep executes the current step of the rollout, and reports whether the rollout has entered another phase. Each
// phase has a function, which reports the same.
func (p *planner) runStep() (entered bool) {
	p.countNodes() // the previous step may have returned to another revision
	r := p.currentRollout()
	if r == nil || p.service.Deleting {
		return false
	}
	p.out.Waits, p.reached = nil, 0
	if p.suspend(r) {
		return false
	}
	switch r.Phase {
	case core.RolloutProvisioning:
		return p.provision(r)
	case core.RolloutVerifying:
		return p.verify(r)
	case core.RolloutApproving:
		return p.approve(r)
	case core.RolloutCanary:
		return p.canary(r)
	case core.RolloutSwitching:
		return p.confirmSwitch(r)
	case core.RolloutBaking:
		return p.bake(r)
	case core.RolloutRetiring:
		return p.retire(r)
	case core.RolloutRollingBack:
		return p.confirmRollback(r)
	}
	return false
}

// enterNext enters the phase of the next step. After the last step the rollout has succeeded.
func (p *planner) enterNext(r *core.Rollout, note string) bool {
	i := p.nextStep(r)
	if why := p.keptAddress(r); why != "" && i < len(r.Steps) && r.Steps[i].Phase == core.RolloutSwitching {
		if p.now.After(r.Started) {
			return p.fail(r, &core.Failure{Message: why})
		}
		p.wakeAt(p.now.Add(awaitEvery)) // the transaction that begins the rollout may still change the other service
		return false
	}
	if !p.mayLeave(r, i) {
		return false
	}
	if i == len(r.Steps) {
		return p.enter(r, core.RolloutSucceeded, note)
	}
	switch r.Steps[i].Phase {
	case core.RolloutCanary:
		r.Canary, r.Failure = &core.Canary{Step: i}, nil
		note = strings.TrimPrefix(fmt.Sprintf("%s; revision %d gets %d %% of the requests",
			note, r.To, r.Steps[i].Weight), "; ")
	case core.RolloutSwitching:
		r.Canary = nil
		r.SwitchedAt, r.Failure, r.Backoff, r.Repeats = p.now, nil, nil, nil
		p.endWarmAtSwitch(r)
		p.service.Active, p.service.Revision, p.service.Backoff = r.To, r.To, nil
	case core.RolloutBaking:
		r.ConfirmedAt, r.Failure = p.now, nil
	case core.RolloutRetiring:
		if p.keepsLastGoodWarm(r) {
			p.service.KeepUntil = p.now.Add(r.Steps[i].Pause.Std())
			return p.enter(r, core.RolloutSucceeded, note)
		}
		if !canStayWarm(p.v.spec(r.From)) || p.service.Count == 0 {
			return p.enter(r, core.RolloutSucceeded, note)
		}
		p.service.Previous, p.service.KeepUntil = r.From, p.now.Add(r.Steps[i].Pause.Std())
	}
	return p.enter(r, r.Steps[i].Phase, note)
}

// enter enters a phase, and returns true.
func (p *planner) enter(r *core.Rollout, phase core.RolloutPhase, note string) bool {
	p.entered = append(p.entered, enterPhase(r, phase, note, p.now))
	return true
}

func enterPhase(r *core.Rollout, phase core.RolloutPhase, note string, now time.Time) core.PhaseEntry {
	entry := core.PhaseEntry{Phase: phase, At: now, Note: note}
	r.Phase, r.PhaseAt = phase, now
	r.History = append(slices.Clip(r.History), entry) // the view's rollout keeps its own
	if phase.Over() {
		r.EndedAt = now
	}
	return entry
}

// provision runs the tasks before_start, and waits until the first instances of the new revision run.
func (p *planner) provision(r *core.Rollout) (entered bool) {
	if why := p.v.Turn.Failure; why != "" {
		return p.fail(r, &core.Failure{Message: why})
	}
	if p.awaitServices(r) {
		return false
	}
	if waits, failure := p.awaitHeirs(r); failure != nil {
		return p.fail(r, failure)
	} else if waits {
		return false
	}
	if ok, failed := p.checkBeforeSwitch(r); !ok {
		return failed
	}
	if done, failure := p.runTasks(r); failure != nil {
		return p.fail(r, failure)
	} else if !done {
		return false
	}
	if r.Current().Recreate {
		return p.prepareRecreate(r)
	}
	needed := p.firstBatch(r)
	if running := p.group(r.To).running; running < needed {
		p.wait("%d of %d instances of revision %d run%s", running, needed, r.To, p.failureDetail(r.To))
		return false
	}
	return p.enterNext(r, english.CountOf(needed, "instance runs", "instances run"))
}

// checkBeforeSwitch reports whether a step before the switch may go on; if not, whether the rollout has failed. While a
// task runs, only an abort ends the rollout: half a migration is worse than a late failure.
func (p *planner) checkBeforeSwitch(r *core.Rollout) (ok, failed bool) {
	if run := p.runningTask(r); run != nil && r.AbortAsked == "" {
		p.addWait(core.Wait{Kind: core.WaitForTask, Text: taskProgress(run)})
		return false, false
	}
	failed = p.failBeforeSwitch(r)
	return !failed, failed
}

// verify waits until the first instances of the new revision are healthy, its tasks before the switch have succeeded,
// and its smoke checks have passed through the preview.
func (p *planner) verify(r *core.Rollout) (entered bool) {
	if ok, failed := p.checkBeforeSwitch(r); !ok {
		return failed
	}
	if why := p.v.Turn.Failure; why != "" && p.v.Ensemble != nil && IsFailingFirstStart(r) {
		return p.fail(r, &core.Failure{Message: why + p.failureDetail(r.To)})
	}
	if f := p.dataFailure(); f != nil && r.Recreate && r.Deadline.IsZero() { // no instance of To has started
		return p.fail(r, f)
	}
	needed := p.firstBatch(r)
	if healthy := p.group(r.To).count(classHealthy); healthy < needed {
		p.wait("%d of %d instances of revision %d are healthy%s", healthy, needed, r.To, p.failureDetail(r.To))
		return false
	}
	if why := p.unreadyMember(); why != "" {
		p.addWait(core.Wait{Kind: core.WaitForEnsemble, Text: "its ensemble: " + why})
		return false
	}
	// Tasks and smoke checks may call the other services of an environment, from any node.
	if e := r.Environment; e != nil && e.Passed < core.PointHealthy && !p.isPreviewInEffect(r) ||
		!p.passes(r, core.PointHealthy) {
		return false
	}
	if done, failure := p.runTasks(r); failure != nil {
		return p.fail(r, failure)
	} else if !done {
		return false
	}
	note := english.CountOf(needed, "instance is healthy", "instances are healthy")
	if !p.isPreviewInEffect(r) {
		return false
	}
	if p.needsPreview(r) && p.hasWithheldSmoke(r) {
		note += ", no smoke checks: a route gets its address only at the switch"
	} else if p.needsPreview(r) {
		passed, complete, failure := p.smokeResults(r)
		if failure != nil {
			return p.fail(r, failure)
		}
		if !complete {
			return false
		}
		if len(p.v.spec(r.To).Rollout.Smoke) > 0 {
			note += ", " + english.CountOf(passed, "smoke check passed", "smoke checks passed")
		}
	}
	return p.enterNext(r, note)
}

func (p *planner) needsPreview(r *core.Rollout) bool {
	return r.Current().Preview && p.service.Count > 0 && len(p.v.spec(r.To).Routes) > 0
}

// isPreviewInEffect reports whether every reachable target has the routes to the new revision, if the step has a
// preview.
func (p *planner) isPreviewInEffect(r *core.Rollout) bool {
	if !p.needsPreview(r) {
		return true
	}
	lag := p.routesLag()
	if lag != "" {
		p.wait("preview of revision %d: %s", r.To, lag)
	}
	return lag == ""
}

// smokeResults reads the results of the smoke checks. They are complete when every healthy target that carries a
// checked route has reported.
func (p *planner) smokeResults(r *core.Rollout) (passed int, complete bool, failure *core.Failure) {
	var missing, stopping []string
	for i := range p.v.Targets {
		t := &p.v.Targets[i]
		isChecked := func(s core.SmokeCheck) bool {
			route := p.v.routeSpec(r.To, s.Route)
			return route != nil && route.IsCarriedBy(t.Driver, t.Name)
		}
		if !t.Healthy || !slices.ContainsFunc(p.v.spec(r.To).Rollout.Smoke, isChecked) {
			continue
		}
		c := p.smokeResult(r, t)
		switch {
		case c == nil && p.v.Nodes[t.Node].Stops:
			stopping = append(stopping, t.Node+"/"+t.Name) // its listeners close, so it may never report
		case c == nil:
			missing = append(missing, t.Node+"/"+t.Name)
		case c.Failure != "":
			return 0, false, &core.Failure{Message: fmt.Sprintf("smoke check at %s/%s: %s", t.Node, t.Name, c.Failure)}
		default:
			passed += c.Passed
		}
	}
	if passed == 0 {
		missing = append(missing, stopping...)
	}
	if len(missing) > 0 {
		p.wait("smoke checks of revision %d at %s", r.To, english.Some(missing, 3))
	}
	return passed, len(missing) == 0, nil
}

// smokeResult returns what a target reported of the smoke checks, or nil. Results of older versions do not name the
// driver. They count until the target has reported another one.
func (p *planner) smokeResult(r *core.Rollout, t *Target) (found *core.Check) {
	for i := range p.v.Checks {
		c := &p.v.Checks[i]
		if c.Rollout != r.ID() || c.Node != t.Node || c.Target != t.Name {
			continue
		}
		switch c.Driver {
		case t.Driver:
			return c
		case "":
			found = c
		}
	}
	return found
}

// confirmSwitch waits until the new revision has all the traffic.
func (p *planner) confirmSwitch(r *core.Rollout) (entered bool) {
	if p.rollBack(r) {
		return true
	}
	return p.hasMoved(r, "switch") && p.enterNext(r, "every reachable traffic target has switched")
}

// hasMoved reports whether the traffic has moved to the revision that should have it, completely and at every target.
// movement is "switch" or "rollback".
func (p *planner) hasMoved(r *core.Rollout, movement string) bool {
	if r.Current().Replace && !p.hasReplacedAll(r) {
		return false
	}
	lag := p.routesLag()
	if lag != "" {
		revision, _ := p.replacingRevision(r)
		p.wait("%s to revision %d: %s", movement, revision, lag)
	}
	return lag == ""
}

// bake watches the new revision while it serves, until the step's pause is over.
func (p *planner) bake(r *core.Rollout) (entered bool) {
	if p.rollBack(r) {
		return true
	}
	if done, _ := p.runTasks(r); !done {
		return false
	}
	if until := r.ConfirmedAt.Add(r.Current().Pause.Std()); p.now.Before(until) {
		p.wakeAt(until)
		p.wait("revision %d bakes until %s", r.To, formatClock(until))
		return false
	}
	if p.service.Count > 0 && p.group(r.To).healthy() == 0 {
		p.wait("no instance of revision %d is healthy%s", r.To, p.failureDetail(r.To))
		return false
	}
	if p.awaitsMembers(r) {
		return false
	}
	if promoted := r.Canary != nil && r.Canary.Promoted != ""; !promoted && !p.passesAnalysis(r) {
		return false
	}
	return p.enterNext(r, "")
}

// retire waits until the old revision need not stay warm any longer.
func (p *planner) retire(r *core.Rollout) (entered bool) {
	if until := p.service.KeepUntil; p.now.Before(until) && canStayWarm(p.v.spec(r.From)) && !p.v.FromBlocked {
		p.wakeAt(until)
		p.wait("revision %d is kept warm until %s", r.From, formatClock(until))
		return false
	}
	p.service.Previous, p.service.KeepUntil = 0, time.Time{}
	return p.enterNext(r, "")
}

// confirmRollback waits until the old revision has all the traffic again, and the tasks of the rollback have ended.
func (p *planner) confirmRollback(r *core.Rollout) (entered bool) {
	if healthy := p.group(r.From).healthy(); r.Recreate && healthy < r.FromCount {
		p.wait("%d of %d instances of revision %d serve again%s", healthy, r.FromCount, r.From, p.failureDetail(r.From))
		return false
	}
	if !p.hasMoved(r, "rollback") {
		return false
	}
	note := "every reachable traffic target has switched back"
	done, failure := p.runTasks(r)
	if failure != nil {
		note += "; " + failure.Message
	}
	return done && p.enter(r, core.RolloutRolledBack, note)
}
