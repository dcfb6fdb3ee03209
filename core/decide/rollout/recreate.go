package rollout

import (
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Some instances exclude each other, which means that they must not run at the same time: any two of a service with
// instances = "single", and those of From and To in a rollout with core.Rollout.Recreate. The next instance is prepared
// while the old one serves (core.Instance.Waits). It starts when the driver has confirmed that the old one is gone.

// needsRecreate reports whether the old revision must end before the new one starts. declared is the revision whose
// strategy counts.
func needsRecreate(v *View, from, to, declared int) bool {
	return v.spec(declared).Rollout.Strategy == core.StrategyRecreate || v.spec(from).Single || v.spec(to).Single
}

// limitCount returns count, or 1 if that is more than the revision may have.
func (v *View) limitCount(revision, count int) int {
	if v.spec(revision).Single {
		return min(count, 1)
	}
	return count
}

// isExclusive reports whether instances of two revisions exclude each other.
func (v *View) isExclusive(a, b int) bool {
	return v.spec(a).Single || v.spec(b).Single || a != b && v.Rollout != nil && v.Rollout.Recreate
}

// hasExclusive reports whether any instances of the service may exclude each other, or wait for their data.
func (v *View) hasExclusive() bool {
	if v.Rollout != nil && v.Rollout.Recreate {
		return true
	}
	for _, s := range v.Specs {
		if s != nil && (s.Single || s.SharesData()) {
			return true
		}
	}
	return false
}

// blockers returns the instances that must end before another one of a revision starts. One that waits has not started.
// Any other may run until its agent reports it gone, or its node is removed from the cluster.
func (p *planner) blockers(revision int) (indexes []int) {
	if !p.exclusive {
		return nil
	}
	for i := range p.v.Instances {
		inst := &p.v.Instances[i]
		if !p.instance(i).Waits && inst.Status.Phase != core.InstanceGone && !p.v.isNodeRemoved(inst) &&
			p.v.isExclusive(revision, inst.Revision) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// isPreparing reports whether the rollout only prepares the instances of a revision now.
func (p *planner) isPreparing(revision int) bool {
	r := p.currentRollout()
	return r != nil && r.Recreate && r.Phase == core.RolloutProvisioning && revision == r.To
}

// startPrepared starts the instances whose blockers are gone.
func (p *planner) startPrepared(roles map[int]role) {
	if !p.exclusive {
		return
	}
	for i := range p.v.Instances {
		inst := p.instance(i)
		if _, kept := roles[inst.Revision]; !kept || !inst.Waits || inst.Desired != core.DesiredRun ||
			p.v.Instances[i].Status.Phase.Over() || p.isPreparing(inst.Revision) {
			continue
		}
		if blockers := p.blockers(inst.Revision); len(blockers) > 0 {
			p.wait("%s starts when %s has ended%s", inst.ID, p.v.Instances[blockers[0]].ID, p.unreachableBlocker(blockers))
			continue
		}
		if p.v.Data.Busy != "" {
			p.wait("%s starts when %s", inst.ID, p.v.Data.Busy)
			continue
		}
		inst.Waits, inst.Started = false, p.now
		p.changed[i] = inst
		if r := p.currentRollout(); r != nil && r.Recreate && r.Phase == core.RolloutVerifying &&
			inst.Revision == r.To && r.Deadline.IsZero() {
			r.Deadline = p.now.Add(p.recreateTimeout(r))
		}
	}
}

// unreachableBlocker names the first of some instances that may still run although its node does not answer, and what
// an operator can do; empty if all nodes answer.
func (p *planner) unreachableBlocker(indexes []int) string {
	for _, i := range indexes {
		inst := &p.v.Instances[i]
		if n := p.v.node(&inst.Instance); n.State != NodeReady {
			return fmt.Sprintf(": it may still run on node %s, which is %s; no other instance starts until the node "+
				"answers, or is removed with `instar cluster remove %s`",
				inst.Node, n.StateText, inst.Node)
		}
	}
	return ""
}

// prepareRecreate is the provisioning step of a rollout that ends the old revision first. It ends when all instances of
// To are prepared and the old ones can end.
func (p *planner) prepareRecreate(r *core.Rollout) (entered bool) {
	needed, ready := p.service.Count, 0
	for i := range p.v.Instances {
		inst := &p.v.Instances[i]
		if inst.Revision == r.To && inst.Desired == core.DesiredRun && !inst.Status.Phase.Over() &&
			(inst.Status.Prepared || !inst.Waits) {
			ready++
		}
	}
	p.pauseDeadline(r, ready >= needed)
	if ready < needed {
		p.wait("%d of %d instances of revision %d are prepared%s", ready, needed, r.To, p.failureDetail(r.To))
		return false
	}
	if why := p.unreachableBlocker(p.blockers(r.To)); why != "" {
		p.wait("an instance must end first%s", why)
		return false
	}
	if p.group(r.From).healthy() > 0 && p.awaitsTrafficNode() || p.awaitsTurn() {
		return false
	}
	if ready, failure := p.prepareSnapshot(r); failure != nil {
		return p.fail(r, failure)
	} else if !ready {
		return false
	}
	r.Deadline = time.Time{} // startPrepared sets it
	return p.enterNext(r, english.CountOf(needed, "instance is prepared", "instances are prepared"))
}

// replaceSingle drains the only instance of a service, if it must be replaced and the next one is prepared. An instance
// on a node that does not answer stays, and so does one that its checks do not reach.
func (p *planner) replaceSingle(revision int) {
	if !p.v.spec(revision).Single || !p.hasPrepared(revision) || p.v.Data.Moves {
		return
	}
	g := p.group(revision)
	for _, c := range []class{classReplacing, classUnhealthy, classDown} {
		for _, i := range g.of(c) {
			if p.v.node(&p.v.Instances[i].Instance).State != NodeReady {
				continue
			}
			if c == classUnhealthy && p.v.Instances[i].Status.Unreached {
				continue
			}
			if c == classReplacing && (p.awaitsTrafficNode() || p.awaitsDriftOfOthers(&p.v.Instances[i])) {
				continue
			}
			reason := p.replacementReason(i)
			if c == classUnhealthy {
				reason = "unhealthy"
				p.countFailure(i)
			}
			p.drain([]int{i}, reason)
		}
	}
}

// hasPrepared reports whether an instance of a revision can start at once.
func (p *planner) hasPrepared(revision int) bool {
	for i := range p.v.Instances {
		inst := &p.v.Instances[i]
		if inst.Revision == revision && inst.Waits && inst.Desired == core.DesiredRun && inst.Status.Prepared &&
			!inst.Status.Phase.Over() && p.v.node(&inst.Instance) == (Node{}) {
			return true
		}
	}
	return false
}
