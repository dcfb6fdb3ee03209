package rollout

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// Before its switch a rollout fails: the traffic has not moved. After the switch it rolls back.

// failBeforeSwitch ends a rollout whose new revision cannot or must not take over.
func (p *planner) failBeforeSwitch(r *core.Rollout) (failed bool) {
	g := p.group(r.To)
	if r.AbortAsked != "" {
		return p.fail(r, &core.Failure{Message: r.AbortAsked})
	}
	if f := p.forbiddenFailure(r); f != nil {
		return p.fail(r, f)
	}
	if f := p.permanentFailure(r); f != nil {
		return p.fail(r, f)
	}
	if f := p.repeatedFailure(r); f != nil {
		return p.fail(r, f)
	}
	if r.Environment.IsWaiting() {
		return false // for other services, which have deadlines of their own
	}
	deadline := p.deadline(r)
	if p.now.Before(deadline) {
		p.wakeAt(deadline)
		return false
	}
	took, needed := deadline.Sub(r.Started).Round(time.Second/10), p.firstBatch(r)
	within := took.String()
	if r.Recreate && r.Phase == core.RolloutVerifying { // the time before the old revision had ended does not count
		switch limit, spec := p.recreateTimeout(r), p.v.spec(r.To); {
		case spec.Rollout.StartDeadline != 0:
			within = limit.String() + " (start_deadline of the rollout block)"
		case limit < progressTimeout(spec):
			within = limit.String() + " (hold of the rollout block); start_deadline allows a longer start"
		}
	}
	f := core.Failure{
		Message: fmt.Sprintf("%d of %d instances became healthy in %s", g.count(classHealthy), needed, within),
	}
	if g.count(classHealthy) >= needed {
		why := cmp.Or(p.unreadyMember(), p.routesLag())
		if why == "" {
			why = "the smoke checks have no result"
		}
		f.Message = fmt.Sprintf("not verified in %s: %s", within, why)
	} else if cause := p.lastFailure(r); cause != nil {
		f.Message, f.Logs = f.Message+"; "+cause.Message, cause.Logs
	} else if u := p.v.Service.Unplaced; u != nil {
		f.Message += "; " + u.Reason
	} else if r.Recreate {
		f.Message += p.unreachableBlocker(p.blockers(r.To))
	}
	return p.fail(r, &f)
}

// fail ends a rollout before its switch. If From does not serve, or not alone, the rollout must first roll back.
func (p *planner) fail(r *core.Rollout, f *core.Failure) (entered bool) {
	r.Failure = p.withDataNote(r, f)
	if r.To == p.service.Previous && r.AbortAsked == "" { // the warm revision does not become healthy any more
		p.service.Previous, p.service.KeepUntil = 0, time.Time{}
	}
	p.service.Revision = p.service.Active
	if r.From != 0 {
		p.service.Count = r.FromCount
	}
	if len(r.Others) > 0 || r.Recreate && r.Phase == core.RolloutVerifying {
		return p.enter(r, core.RolloutRollingBack, f.Message)
	}
	return p.enter(r, core.RolloutFailed, f.Message)
}

// rollBack moves the traffic back to From if To must not keep it. While From is not ready to take it, the cause is
// stored in AbortAsked.
func (p *planner) rollBack(r *core.Rollout) (entered bool) {
	why := p.rollbackCause(r)
	if why == nil {
		return false
	}
	p.beginWatch(r)
	if !p.mayRollBack(r, why) {
		return false
	}
	if r.From == 0 || r.FromCount == 0 && r.AbortAsked == "" && !p.v.canScaleToZero() { // only To can serve
		r.Failure = why
		return p.enter(r, core.RolloutFailed, why.Message)
	}
	if !r.Recreate && !r.Step(core.RolloutRollingBack).Replace && p.waitForOld(r, why) {
		return false
	}
	r.Failure, r.Backoff = p.withDataNote(r, why), nil
	p.service.Active, p.service.Revision, p.service.Count = r.From, r.From, r.FromCount
	p.service.Backoff = nil
	return p.enter(r, core.RolloutRollingBack, why.Message)
}

// waitForOld reports whether From is not ready yet to serve alone: it has fewer healthy instances than To. The cause is
// stored in AbortAsked until it is.
func (p *planner) waitForOld(r *core.Rollout, why *core.Failure) bool {
	healthy, need := p.group(r.From).healthy(), min(r.FromCount, p.group(r.To).healthy())
	if healthy >= need {
		return false
	}
	abortFor(r, why)
	p.wait("rolls back to revision %d when %d of its instances are healthy, %d are%s: %s",
		r.From, need, healthy, p.failureDetail(r.From), why.Message)
	return true
}

// rollbackCause says why the traffic must move back to From; nil: it stays.
func (p *planner) rollbackCause(r *core.Rollout) *core.Failure {
	if f := askedFailure(r); f != nil {
		return f
	}
	if f := p.poolFailure(r); f != nil {
		return f
	}
	switch rolling := r.Current().Replace; {
	case r.Kind == core.RolloutRollback && rolling:
		return nil // the revision that it leaves still serves
	case r.Kind == core.RolloutRollback:
		return p.deadRollbackFailure(r)
	case rolling:
		return p.rollingFailure(r)
	}
	if f := p.servingFailure(r.To); f != nil {
		return f
	}
	if r.Phase != core.RolloutBaking {
		return nil
	}
	if f := p.answersFailure(r); f != nil {
		return f
	}
	if f := p.analysisFailure(r); f != nil {
		return f
	}
	return p.failedTask(r)
}

// abortFor stores a failure of the new revision while its rollout cannot go back yet.
func abortFor(r *core.Rollout, why *core.Failure) {
	r.Failure = why

	// If an abort was requested before, the failure only repeats that request, so its cause stays.
	if r.AbortAsked == "" {
		r.AskAbort(core.RolloutAbort{Cause: core.AbortedByFailure}, why.Message)
	}
}

// askedFailure returns why the rollout must end, if an operator or an earlier Plan has decided that, else nil.
func askedFailure(r *core.Rollout) *core.Failure {
	switch {
	case r.AbortAsked == "":
		return nil
	case r.Failure != nil && r.Failure.Message == r.AbortAsked:
		return r.Failure // it has the logs of the instance, too
	}
	return &core.Failure{Message: r.AbortAsked}
}

// servingFailure returns the failure of an instance that ended or became unhealthy while its revision serves, or nil.
func (p *planner) servingFailure(revision int) *core.Failure {
	g := p.group(revision)
	for _, c := range []class{classEnded, classUnhealthy} {
		if g.count(c) == 0 {
			continue
		}
		i := g.of(c)[0]
		if f := p.instanceFailure(i); f != nil {
			return f
		}
		inst := &p.v.Instances[i]
		return inst.Locate(core.Failure{Message: "not healthy any more"})
	}
	return nil
}

// deadRollbackFailure returns a failure if a rollback has switched to a revision without healthy instances, while the
// one that it leaves has some.
func (p *planner) deadRollbackFailure(r *core.Rollout) *core.Failure {
	if r.Phase != core.RolloutSwitching || p.service.Count == 0 || p.group(r.To).healthy() > 0 ||
		p.group(r.From).healthy() == 0 {
		return nil
	}
	return &core.Failure{
		Message: fmt.Sprintf("no instance of revision %d is healthy any more%s", r.To, p.failureDetail(r.To)),
	}
}

// rollingFailure says why a rolling step must not replace further instances. An instance that ended is not a reason: it
// is replaced.
func (p *planner) rollingFailure(r *core.Rollout) *core.Failure {
	g := p.group(r.To)
	if f := p.permanentFailure(r); f != nil {
		return f
	}
	if f := p.answersFailure(r); f != nil {
		return f
	}
	if f := p.repeatedFailure(r); f != nil {
		return f
	}
	if f := p.forbiddenFailure(r); f != nil {
		return f
	}
	if g.healthy() >= p.service.Count {
		return nil
	}
	deadline := p.deadline(r)
	if p.now.Before(deadline) {
		p.wakeAt(deadline)
		return nil
	}
	f := core.Failure{Message: fmt.Sprintf("%d of %d instances became healthy, and no further one in %s",
		g.healthy(), p.service.Count, progressTimeout(p.v.spec(r.To)))}
	if cause := p.lastFailure(r); cause != nil {
		f.Message, f.Logs = f.Message+"; "+cause.Message, cause.Logs
	}
	return &f
}

// permanentFailure returns the first failure that would repeat with every instance of the revision, or nil.
func (p *planner) permanentFailure(r *core.Rollout) *core.Failure {
	for _, i := range p.group(r.To).of(classEnded) {
		if f := p.v.Instances[i].Status.Failure; f != nil && f.Permanent && !p.mayWorkElsewhere(r, i) {
			return p.instanceFailure(i)
		}
	}
	return nil
}

// failureClasses are the classes of instances that may have a failure to report, the most informative first.
var failureClasses = []class{
	classEnded, classUnhealthy, classLate, classStarting, classUnreachable, classDown, classMisplaced,
}

// lastFailure returns the failure of an instance of To, also of one that is gone, or nil.
func (p *planner) lastFailure(r *core.Rollout) *core.Failure {
	if f := p.groupFailure(r.To); f != nil {
		return f
	}
	if r.Failure != nil {
		return r.Failure
	}
	return p.uncreatedFailure(r.To)
}

// uncreatedFailure names an instance on which its driver still works, or is nil.
func (p *planner) uncreatedFailure(revision int) *core.Failure {
	g := p.group(revision)
	for _, i := range slices.Concat(g.of(classLate), g.of(classStarting)) {
		inst := &p.v.Instances[i]
		switch {
		case inst.Status.Fetch != nil:
			return inst.Locate(core.Failure{Message: "its artifact is still being fetched"})
		case inst.Status.Phase == core.InstanceCreating && !inst.Waits:
			return inst.Locate(core.Failure{Message: "the driver " + inst.Driver + " has not created it yet"})
		}
	}
	return nil
}

// groupFailure returns the first failure of an instance of a revision, or nil.
func (p *planner) groupFailure(revision int) *core.Failure {
	g := p.group(revision)
	for _, c := range failureClasses {
		for _, i := range g.of(c) {
			if f := p.instanceFailure(i); f != nil {
				return f
			}
		}
	}
	return nil
}

// instanceFailure says why an instance does not serve; nil if no reason is known.
func (p *planner) instanceFailure(i int) *core.Failure {
	inst := &p.v.Instances[i]
	switch f := inst.Status.Failure; {
	case f != nil:
		return inst.Locate(*f)
	case inst.Status.Unhealthy != "":
		return inst.Locate(core.Failure{Message: inst.Status.Unhealthy, Logs: inst.Status.SlowStart.Lines()})
	case p.v.isMachineDown(inst):
		return inst.Locate(core.Failure{Message: "its node is down"})
	case inst.Status.Phase.Over():
		return inst.Locate(core.Failure{Message: inst.Status.Phase.String()})
	case p.v.node(&inst.Instance).State != NodeReady:
		return inst.Locate(core.Failure{Message: "the node is " + p.v.node(&inst.Instance).StateText})
	}
	return nil
}

// failureDetail returns a known failure of a revision after a semicolon, to be added to a message; empty if there is
// none.
func (p *planner) failureDetail(revision int) string {
	if copying := p.adoptionDetail(revision); copying != "" {
		return copying
	}
	if f := p.groupFailure(revision); f != nil {
		return "; " + f.Message
	}
	if r := p.currentRollout(); r != nil && r.To == revision && r.Failure != nil {
		return "; " + r.Failure.Message
	}
	if _, delayed := p.backoffEnd(revision); delayed && p.backoff(revision).Reason != "" {
		return "; " + p.backoff(revision).Reason
	}
	return ""
}
