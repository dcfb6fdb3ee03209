package rollout

import (
	"cmp"

	"github.com/instarhq/instar/core"
)

// An instance that stops with its machine has not failed, and a rollout learns nothing about its revision meanwhile.

// drainShutDown drains the instances that their nodes are about to stop.
func (p *planner) drainShutDown() {
	for i := range p.v.Instances {
		if inst := &p.v.Instances[i]; inst.Status.Shutdown && !inst.Status.Phase.Over() &&
			p.instance(i).Desired == core.DesiredRun {
			p.drain([]int{i}, "node "+inst.Node+" shuts down")
		}
	}
}

// suspend reports whether a rollout must stay in its step because of a shutdown. It neither fails nor advances then,
// but an operator can abort it. Afterwards the step has its whole time again.
func (p *planner) suspend(r *core.Rollout) (suspended bool) {
	if r.Phase > core.RolloutBaking || r.AbortAsked != "" {
		r.Suspended = ""
		return false
	}
	why := cmp.Or(p.v.Shutdown, p.stoppedInstance())
	if why == "" && r.Suspended == "" {
		return false
	}
	if why == "" && p.v.Lacks == "" && p.hasReturned(r) {
		p.restartStep(r)
		return false
	}
	r.Suspended = cmp.Or(r.Suspended, why)
	if why == "" && p.v.Lacks != "" {
		why = "service " + p.v.Lacks + " has no healthy instance"
	}
	p.wait("rollout %s is suspended: %s", r.ID(), cmp.Or(why, "its instances start again after a shutdown"))
	p.wakeAt(p.now.Add(awaitEvery))
	return true
}

// stoppedInstance names the node of an instance that stops with its machine; empty: there is none.
func (p *planner) stoppedInstance() string {
	for i := range p.v.Instances {
		if inst := &p.v.Instances[i]; inst.Status.Shutdown && p.v.node(&inst.Instance).State == NodeReady {
			return "node " + inst.Node + " shuts down"
		}
	}
	return ""
}

// hasReturned reports whether the step can judge the new revision again. A step that watches it under traffic needs
// its instances back, or one of them that has failed.
func (p *planner) hasReturned(r *core.Rollout) bool {
	if r.Phase != core.RolloutCanary && r.Phase != core.RolloutBaking || p.service.Count == 0 {
		return true
	}
	g := p.group(r.To)
	return g.count(classEnded)+g.count(classLate)+g.count(classUnhealthy) > 0 ||
		g.healthy() > 0 && g.count(classStarting) == 0
}

// restartStep ends a suspension, and starts the deadline and the pause of the current step again.
func (p *planner) restartStep(r *core.Rollout) {
	r.Suspended, r.Repeats = "", nil
	switch {
	case r.Phase == core.RolloutBaking:
		r.ConfirmedAt = p.now
	case r.Phase == core.RolloutCanary:
		canary := *r.Canary
		canary.Since = p.now
		r.Canary = &canary
	case !r.Deadline.IsZero():
		r.Deadline = p.now.Add(progressTimeout(p.v.spec(r.To)))
	}
}
