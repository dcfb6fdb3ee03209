package rollout

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// An instance that serves leaves in two steps: it drains, and is destroyed when no reachable traffic target can send to
// it any more, or at its drain deadline (invariant I5). That deadline does not count while a target may send new
// requests to it.

// drain takes instances out of traffic. One that no data plane can have is destroyed at once. An empty reason keeps the
// one that the instance has.
func (p *planner) drain(indexes []int, reason string) {
	for _, i := range indexes {
		if p.v.Ensemble != nil {
			p.stopMember(i, reason)
			continue
		}
		if p.isUnrouted(i) {
			p.destroy(i, reason)
			continue
		}
		inst := p.instance(i)
		if inst.Desired != core.DesiredRun {
			continue
		}
		if reason != "" {
			inst.Reason = reason
		}
		inst.Desired, inst.Drain, inst.Left = core.DesiredDrain, p.now, p.latestGeneration()
		p.changed[i] = inst
	}
}

// drainForNodes drains instances because of the state of their nodes.
func (p *planner) drainForNodes(indexes []int) {
	for _, i := range indexes {
		p.drain([]int{i}, p.nodeReason(i))
	}
}

// nodeReason says why an instance must leave its node.
func (p *planner) nodeReason(i int) string {
	inst := &p.v.Instances[i]
	n := p.v.node(&inst.Instance)
	if n.State == NodeReady {
		return n.DrainReason
	}
	return "node " + inst.Node + " is " + n.StateText
}

// destroy ends an instance. An empty reason keeps the one that the instance has.
func (p *planner) destroy(i int, reason string) {
	inst := p.instance(i)
	if reason != "" {
		inst.Reason = reason
	}
	inst.Desired = core.DesiredDestroy
	if inst.Drain.IsZero() {
		inst.Drain = p.now
	}
	p.changed[i] = inst
}

// instance returns an instance with the changes of this Plan.
func (p *planner) instance(i int) core.Instance {
	if inst, ok := p.changed[i]; ok {
		return inst
	}
	return p.v.Instances[i].Instance
}

// isDrainedNow reports whether this Plan drains or destroys an instance.
func (p *planner) isDrainedNow(i int) bool {
	inst, changed := p.changed[i]
	return changed && inst.Desired != core.DesiredRun
}

// latestGeneration returns a number that no stored route's generation exceeds, and that each new one will.
func (p *planner) latestGeneration() uint64 {
	latest := p.v.Floor + p.v.Seq
	for i := range p.v.Routes {
		latest = max(latest, p.v.Routes[i].Generation)
	}
	return latest
}

// isUnrouted reports whether no data plane can have an instance: it was never in a route.
func (p *planner) isUnrouted(i int) bool {
	inst := &p.v.Instances[i]
	if _, isMember := p.v.Pool.Machines[inst.ID]; isMember {
		return false // instances of other services may be on its node
	}
	if len(p.v.Routes) == 0 {
		return p.servedHeldRoute(inst) == nil
	}
	_, listed := p.listed[inst.ID]
	return !listed && inst.Left == 0 && !inst.Status.Healthy && !inst.Status.Verified
}

// destroyDrained destroys the draining instances to which no data plane can send. It skips those that drain since this
// Plan: the routes without them are not written yet.
func (p *planner) destroyDrained() {
	draining, waiting := 0, ""
	for i := range p.v.Instances {
		inst := &p.v.Instances[i]
		if inst.Desired != core.DesiredDrain || inst.Status.Phase.Over() || p.v.isNodeRemoved(inst) {
			continue
		}
		why := p.drainLag(inst)
		if why == "" {
			p.destroy(i, "")
			continue
		}
		if _, isChanged := p.changed[i]; !isChanged && core.IsFuture(inst.Drain, p.now) { // a clock was ahead
			corrected := inst.Instance
			corrected.Drain = p.now
			p.changed[i] = corrected
		}
		draining, waiting = draining+1, inst.ID+": "+why
	}
	if draining > 0 && p.currentRollout() == nil {
		p.wait("%s (%s)", english.CountOf(draining, "instance drains", "instances drain"), waiting)
	}
}

// drainLag says why a draining instance cannot be destroyed yet; empty if it can.
func (p *planner) drainLag(inst *Instance) string {
	if _, listed := p.listed[inst.ID]; listed {
		return "a route still lists it"
	}
	if why := p.machineLag(inst); why != "" {
		return why
	}
	deadline := inst.Drain.Add(p.drainTimeout(inst))
	late := !p.now.Before(deadline)
	why := ""
	if held := p.servedHeldRoute(inst); held != nil && !late {
		why = "requests may be in flight at route " + held.Name + ", which service " + held.Service + " has taken over"
	}
	for i := range p.v.Routes {
		route := &p.v.Routes[i]
		targets := p.v.targetsOf(&route.Spec)
		if len(targets) == 0 && !late {
			why = "route " + route.Name + " has no traffic target"
		}
		for _, t := range targets {
			s := route.status(t)
			applied := s != nil && (s.Generation > inst.Left || s.Generation >= route.Generation)
			switch quiet := applied && containsSorted(s.Quiet, inst.ID); {
			case !applied && route.isStuckAt(t) && p.canAnswer(inst):
				return route.describeStuck(t)
			case quiet, p.v.Nodes[t.Node].Off, p.v.Nodes[t.Node].State >= NodeDown:
			case late && (applied || !t.Healthy && p.v.Nodes[t.Node].State != NodeUnreachable):
				// The data plane of an unreachable node may serve with its old routes: wait until the node answers, or
				// is down.
			case !applied && t.Healthy:
				why = "route " + route.Name + " without it is not in effect at " + t.Node + "/" + t.Name + applyFailure(s)
			default:
				why = "requests are in flight at " + t.Node + "/" + t.Name
			}
		}
	}
	if why != "" {
		p.wakeAt(deadline)
	}
	return why
}

// canAnswer reports whether an instance is of use to a target that still sends to it.
func (p *planner) canAnswer(inst *Instance) bool {
	n := p.v.node(&inst.Instance)
	return inst.Status.Healthy && n.State < NodeDown && !n.Stops
}

// awaitsTrafficNode reports whether a drain could not end now, because a traffic node is unreachable and not down yet,
// or a target cannot be controlled. An instance that must end before its successor starts should serve until then, or
// requests would wait for that node.
func (p *planner) awaitsTrafficNode() bool {
	if p.v.Ensemble != nil {
		return false // a member has no drain
	}

	isUseful := slices.ContainsFunc(p.v.Instances, func(inst Instance) bool { return p.canAnswer(&inst) })
	for i := range p.v.Routes {
		for _, t := range p.v.targetsOf(&p.v.Routes[i].Spec) {
			if route := &p.v.Routes[i]; isUseful && route.isStuckAt(t) {
				p.wait("the old instance serves on: %s", route.describeStuck(t))
				return true
			}
			if n := p.v.Nodes[t.Node]; n.State == NodeUnreachable && !n.Off {
				p.wait("the old instance serves until node %s answers or is down: it is %s", t.Node, n.StateText)
				return true
			}
		}
	}
	return false
}

// hasUnconfirmedDrain reports whether a reachable traffic target may still send to a draining instance. Only after all
// have confirmed the routes without it, further instances may drain.
func (p *planner) hasUnconfirmedDrain() bool {
	for i := range p.v.Instances {
		inst := &p.v.Instances[i]
		if inst.Desired != core.DesiredDrain || inst.Status.Phase.Over() || p.v.isNodeRemoved(inst) {
			continue
		}
		for j := range p.v.Routes {
			route := &p.v.Routes[j]
			for _, t := range p.v.targetsOf(&route.Spec) {
				s := route.status(t)
				maySend := t.Healthy || route.isStuckAt(t)
				if maySend && (s == nil || s.Generation <= inst.Left && s.Generation < route.Generation) {
					return true
				}
			}
		}
	}
	return false
}

// hasDraining reports whether an instance drains, also one that drains since this Plan.
func (p *planner) hasDraining() bool {
	for i := range p.v.Instances {
		if p.instance(i).Desired == core.DesiredDrain {
			return true
		}
	}
	return false
}

// defaultDrain is the drain deadline of a route that declares none.
const defaultDrain = 30 * time.Second

// drainTimeout returns the longest drain deadline of the routes that may send to an instance.
func (p *planner) drainTimeout(inst *Instance) time.Duration {
	longest := time.Duration(0)
	add := func(d core.Duration) {
		if d <= 0 {
			d = core.Duration(defaultDrain)
		}
		longest = max(longest, d.Std())
	}
	for i := range p.v.Routes {
		add(p.v.Routes[i].Spec.Drain)
	}
	for i := range p.v.spec(inst.Revision).Routes {
		add(p.v.spec(inst.Revision).Routes[i].Drain)
	}
	return longest
}

// containsSorted looks up an id in a sorted list.
func containsSorted(ids []string, id string) bool {
	_, found := slices.BinarySearch(ids, id)
	return found
}
