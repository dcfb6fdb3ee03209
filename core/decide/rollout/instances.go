package rollout

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// cleanUpEnded destroys what is left of the instances that have ended, and forgets those that are gone.
func (p *planner) cleanUpEnded(roles map[int]role) {
	for i := range p.v.Instances {
		inst := &p.v.Instances[i]
		ended := inst.Status.Phase.Over()
		if ended && inst.Desired == core.DesiredRun && !inst.Status.Shutdown {
			if r, ok := roles[inst.Revision]; ok && !r.frozen {
				p.keepFailure(i)
				p.countFailure(i)
			}
		}
		_, isMember := p.v.Pool.Machines[inst.ID]
		switch {
		case inst.Status.Phase == core.InstanceGone && isMember:
			// Only this status proves that the machine has ended, so it stays until the node is removed.
		case inst.Status.Phase == core.InstanceGone, p.v.isNodeRemoved(inst):
			p.out.Forget = append(p.out.Forget, inst.ID)
		case ended && inst.Desired != core.DesiredDestroy:
			reason := inst.Status.Phase.String()
			if f := inst.Status.Failure; f != nil {
				reason += ": " + f.Message
			}
			p.destroy(i, reason)
		}
	}
}

// keepFailure stores the failure of an instance of To in the rollout, which may need it after the instance is gone.
func (p *planner) keepFailure(i int) {
	r := p.currentRollout()
	if r == nil || p.v.Instances[i].Revision != r.To {
		return
	}
	if r.Phase > core.RolloutSwitching || r.Phase == core.RolloutSwitching && !r.Current().Replace {
		return
	}
	if f := p.instanceFailure(i); f != nil {
		r.Failure = f
	}
}

// reconcileInstances gives every revision the instances that its role asks for.
func (p *planner) reconcileInstances(roles map[int]role) {
	p.reportDrift(roles)
	p.drainInterrupted()
	p.drainShutDown()
	p.drainDownMachines()
	p.reconcileMember()
	for _, revision := range sortedKeys(p.groups) {
		if _, ok := roles[revision]; ok {
			continue
		}
		p.drainRevision(revision, p.noRoleReason(revision))
	}
	r := p.currentRollout()
	if r != nil && r.Current().Replace {
		if revision, _ := p.replacingRevision(r); p.v.spec(revision).EveryNode {
			p.rollNodes(r, roles)
			return
		}
		if p.takeBackMachines(r) {
			return // the next Plan counts them
		}
		p.limitCreation(r)
		if r.Phase < core.RolloutSwitching {
			p.createFirstBatch(r, roles)
		} else {
			p.replaceNextBatch(r)
		}
		p.extendDeadline(r)
		return
	}
	for _, revision := range sortedKeys(roles) {
		switch r := roles[revision]; {
		case r.drains:
			p.drainRevision(revision, fmt.Sprintf("ends before revision %d starts", p.currentRollout().To))
		case !r.frozen:
			p.scale(revision, r.count)
		}
	}
}

// drainInterrupted drains the instances that must stop without a replacement.
func (p *planner) drainInterrupted() {
	for i := range p.v.Instances {
		inst := &p.v.Instances[i]
		if !inst.Interrupted || p.instance(i).Desired != core.DesiredRun {
			continue
		}
		if !p.isServing(inst) || !p.awaitsTrafficNode() {
			p.drain([]int{i}, "")
		}
	}
}

// drainRevision drains every instance of a revision.
func (p *planner) drainRevision(revision int, reason string) {
	g := p.group(revision)
	for _, c := range []class{
		classHealthy, classReplacing, classUnhealthy, classUnreachable, classDown, classStarting, classLate, classMisplaced,
	} {
		p.drain(g.of(c), reason)
	}
}

// noRoleReason says why a revision has no role.
func (p *planner) noRoleReason(revision int) string {
	r := p.rollout
	if r == nil {
		r = p.v.Rollout
	}
	switch {
	case p.service.Deleting:
		return "the service is deleted"
	case r != nil && r.To == revision && r.Phase.Over() && !r.Phase.Good():
		return "rollout " + r.ID() + " " + r.Phase.String()
	case r != nil && r.Phase == core.RolloutRollingBack:
		return supersededReason(r, r.From)
	}
	return fmt.Sprintf("superseded by revision %d", p.service.Active)
}

// scale creates or drains instances of a revision until it has count of them.
//
// Instances that fail their checks, or whose nodes are down, count as missing. They still stay until a replacement
// serves, and are used again if they recover before. Instances on unreachable nodes count as present.
func (p *planner) scale(revision, count int) {
	if p.v.spec(revision).EveryNode {
		p.scaleNodes(revision, count)
		return
	}

	g := p.group(revision)
	if late := g.of(classLate); len(late) > 0 {
		p.drain(late, "not healthy in time")
		p.countLate(late)
	}
	p.drainForNodes(g.of(classMisplaced))
	p.drainReplaced(revision, count)
	p.replaceSingle(revision)
	unhealthy := g.of(classUnhealthy)
	if surplus := min(g.healthy()+len(unhealthy)-count, len(unhealthy)); surplus > 0 {
		drained := p.longestUnhealthy(unhealthy)[:surplus]
		p.drain(drained, "unhealthy")
		if count > 0 {
			p.countFailure(drained[0])
		}
	}
	down := g.of(classDown)
	if surplus := min(g.healthy()+len(down)-count, len(down)); surplus > 0 {
		p.drainForNodes(down[:surplus])
	}
	expected := g.expected()
	for _, i := range unhealthy {
		if expected < count && p.mayStayUnhealthy(&p.v.Instances[i]) {
			expected++
		}
	}
	switch {
	case expected > count:
		p.drain(p.chooseSurplus(g, expected-count), fmt.Sprintf("more than the %d wanted", count))
	case expected < count:
		p.createMissing(revision, count, expected)
	}
}

// longestUnhealthy sorts instances by the time of their last report, the oldest first.
func (p *planner) longestUnhealthy(unhealthy []int) []int {
	return slices.SortedStableFunc(slices.Values(unhealthy), func(a, b int) int {
		return p.v.Instances[a].Status.Updated.Compare(p.v.Instances[b].Status.Updated)
	})
}

// countLate counts instances that did not become healthy in time as failures, except those that an operator asked to
// replace.
func (p *planner) countLate(late []int) {
	for _, i := range late {
		if p.v.Instances[i].Reason == "" {
			p.keepFailure(i)
			p.countFailure(i)
		}
	}
}

// createMissing asks for the instances that a revision lacks, as far as back-off and surge allow. expected is how many
// of count it has.
func (p *planner) createMissing(revision, count, expected int) {
	if p.awaitAfterRestore(revision) {
		return
	}
	if p.budget != nil {
		count = expected + p.budget.take(count-expected)
		if count == expected {
			return
		}
	}
	if end, delayed := p.backoffEnd(revision); delayed {
		p.wakeAt(end)
		p.wait("%s replaced at %s%s", english.CountOf(count-expected, "instance is", "instances are"), formatClock(end),
			p.failureDetail(revision))
		return
	}
	if p.isPaused(revision) {
		p.prepareSuccessors(revision, count-expected)
		return
	}
	if n := min(count-expected, count+p.replacementSurge(revision, count)-p.countPresent(revision, count)); n > 0 {
		p.out.Create = append(p.out.Create, p.avoidFailedNodes(p.newCreate(revision, n))...)
	}
}

// newCreate asks for instances, which wait for those that must end first.
func (p *planner) newCreate(revision, count int) Create {
	c := Create{Revision: revision, Count: count}
	for _, i := range p.blockers(revision) {
		c.After = append(c.After, p.v.Instances[i].ID)
	}
	c.Waits = len(c.After) > 0 || p.isPreparing(revision) || p.v.Data.Busy != "" && p.v.spec(revision).Single
	return c
}

// chooseSurplus picks the n instances of a revision that it needs least: those that wait, those on unreachable nodes,
// those that were never healthy, and then healthy ones from the fullest nodes. Within a class the newest come first.
func (p *planner) chooseSurplus(g *group, n int) []int {
	var out []int
	for _, i := range g.of(classStarting) {
		if p.v.Instances[i].Waits {
			out = append(out, i)
		}
	}
	if len(out) >= n {
		return out[:n]
	}
	out = append(out, slices.SortedFunc(slices.Values(g.of(classUnreachable)), p.compareNewest)...)
	out = append(out, slices.SortedFunc(slices.Values(g.of(classStarting)), p.compareNewest)...)
	if n <= len(out) {
		return out[:n]
	}
	return append(out, p.chooseFromFullest(g.of(classHealthy), n-len(out))...)
}

// chooseFromFullest picks n of the given instances, one after the other: each time the newest one of the zone, or else
// the node, that has most of them left.
func (p *planner) chooseFromFullest(healthy []int, n int) (out []int) {
	if p.v.Pool.Machines != nil {
		return p.emptiestFirst(healthy)[:min(n, len(healthy))]
	}
	nodes := map[string][]int{}
	for _, i := range slices.SortedFunc(slices.Values(healthy), p.compareNewest) {
		node := cmp.Or(p.v.Instances[i].Status.Zone, p.v.Instances[i].Node)
		nodes[node] = append(nodes[node], i)
	}
	names := sortedKeys(nodes)
	for len(out) < n && len(names) > 0 {
		fullest := slices.MaxFunc(names, func(a, b string) int { return cmp.Compare(len(nodes[a]), len(nodes[b])) })
		if len(nodes[fullest]) == 0 {
			break
		}
		out, nodes[fullest] = append(out, nodes[fullest][0]), nodes[fullest][1:]
	}
	return out
}

// compareNewest orders instances by age, the newest first.
func (p *planner) compareNewest(a, b int) int {
	x, y := &p.v.Instances[a], &p.v.Instances[b]
	return cmp.Or(y.Created.Compare(x.Created), cmp.Compare(y.ID, x.ID))
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K {
	keys := make([]K, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}
