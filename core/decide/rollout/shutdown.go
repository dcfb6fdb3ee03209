package rollout

import (
	"cmp"
	"fmt"

	"github.com/instarhq/instar/core"
)

// An instance that stops with its machine has not failed, and a rollout learns nothing about its revision meanwhile. So
// a shutdown suspends the rollouts that need its node, and no others. It never delays a step that brings a service back
// or takes traffic from a revision that fails.

// Shutdown is what the shutdowns of machines mean for a rollout.
type Shutdown struct {
	// NoNode names the shutdown that leaves no node for the new revision: "node n2 is shut down"; empty: none.
	NoNode string
	// Stops names the shutdown that stops a service which the new revision needs; empty: none.
	Stops string
	// Lacks names a service that the new revision needs and that does not serve, for any reason.
	Lacks string
	// Blocks names a service of the environment that is down until this rollout goes on or fails.
	Blocks string
	// FromFits: an open node can run the old revision.
	FromFits bool
}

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
	if r.Phase > core.RolloutBaking {
		r.Suspended = ""
		return false
	}
	if r.AbortAsked == "" && p.isOutageAvoidable(r) {
		r.AskAbort(core.RolloutAbort{Cause: core.AbortedByShutdown},
			fmt.Sprintf("no other node can run revision %d, and %s", r.To, p.v.Shutdown.NoNode))
	}
	if r.AbortAsked != "" {
		r.Suspended = ""
		return false
	}
	why := p.suspensionCause(r)
	if why == "" {
		if r.Suspended != "" {
			p.restartStep(r)
		}
		return false
	}
	r.Suspended = cmp.Or(r.Suspended, why)
	p.wait("rollout %s is suspended: %s", r.ID(), why)
	p.wakeAt(p.now.Add(awaitEvery))
	return true
}

// suspensionCause says why a rollout must wait; empty: it goes on.
func (p *planner) suspensionCause(r *core.Rollout) string {
	s := &p.v.Shutdown
	if s.Blocks != "" || p.canRestoreService(r) || s.Stops == "" && s.Lacks == "" && p.hasFailedElsewhere(r) {
		return ""
	}
	why := cmp.Or(s.NoNode, p.stoppedInstance(r))
	if !isUrgent(r) {
		why = cmp.Or(why, s.Stops)
	}
	switch {
	case why != "", r.Suspended == "":
		return why
	case s.Lacks != "":
		return "service " + s.Lacks + " has no healthy instance"
	case !p.hasReturned(r):
		return "its instances start again after a shutdown"
	}
	return ""
}

// HasStoppedFrom reports whether a service is down for its rollout: the old revision has ended, and the new one has no
// traffic yet.
func HasStoppedFrom(r *core.Rollout) bool {
	return r.Recreate && r.From != 0 && r.Phase > core.RolloutProvisioning && r.Phase <= core.RolloutSwitching
}

// isUrgent reports whether customers wait for a rollout. Then only the lack of its own instances can suspend it.
func isUrgent(r *core.Rollout) bool { return r.Kind == core.RolloutRollback || HasStoppedFrom(r) }

// canRestoreService reports whether the new revision is ready for traffic that the old one cannot or must not serve.
func (p *planner) canRestoreService(r *core.Rollout) bool {
	isDown := r.Phase < core.RolloutCanary && p.group(r.From).healthy() == 0
	return r.Phase != core.RolloutBaking && (isDown || isUrgent(r)) &&
		p.countStaying(r.To, classHealthy, classReplacing) >= max(1, p.firstBatch(r))
}

// hasFailedElsewhere reports whether an instance of the new revision has failed under traffic, on a node that does not
// shut down.
func (p *planner) hasFailedElsewhere(r *core.Rollout) bool {
	return r.Phase >= core.RolloutCanary && p.countStaying(r.To, classEnded, classUnhealthy) > 0
}

// isOutageAvoidable reports whether a service is down or will be, because the new revision has no node, and the end of
// the rollout would prevent that.
func (p *planner) isOutageAvoidable(r *core.Rollout) bool {
	s := &p.v.Shutdown
	if s.NoNode == "" || r.Kind == core.RolloutRollback || p.service.Count == 0 ||
		p.countStaying(r.To, classHealthy, classReplacing) > 0 {
		return false
	}
	return s.Blocks != "" || s.FromFits && (HasStoppedFrom(r) || r.Phase >= core.RolloutSwitching)
}

// countStaying counts a revision's instances of some classes on the nodes that do not shut down.
func (p *planner) countStaying(revision int, classes ...class) (n int) {
	for _, c := range classes {
		for _, i := range p.group(revision).of(c) {
			if !p.v.node(&p.v.Instances[i].Instance).Stops {
				n++
			}
		}
	}
	return n
}

// stoppedInstance names the node of an instance that stops with its machine, and that the rollout needs; empty: there
// is none.
func (p *planner) stoppedInstance(r *core.Rollout) string {
	for i := range p.v.Instances {
		inst := &p.v.Instances[i]
		needed := inst.Revision == r.To || inst.Revision == r.From && !isUrgent(r)
		if needed && inst.Status.Shutdown && p.v.node(&inst.Instance).State == NodeReady {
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
