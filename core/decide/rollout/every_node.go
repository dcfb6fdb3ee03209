package rollout

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/sdk/kit/english"
)

// A revision with core.Spec.EveryNode has one instance on each of its nodes. No other node can stand in, and a node
// never has two, so that fixed ports work. A node that does not answer does not count, and keeps its instance.

// countNodes sets the counts of such revisions.
func (p *planner) countNodes() {
	if spec := p.v.spec(p.service.Revision); spec.EveryNode {
		p.service.Count = len(place.EveryNode(spec, p.v.Computes))
	}
	if r := p.currentRollout(); r != nil && p.v.spec(r.From).EveryNode {
		r.FromCount = len(place.EveryNode(p.v.spec(r.From), p.v.Computes))
	}
}

// slotState says what a node runs. A revision takes nodes in this order.
type slotState int

const (
	slotTaken      slotState = iota // an instance of the revision
	slotVacant                      // nothing, or what stops
	slotOldFailing                  // an instance of another revision that does not serve
	slotOldServing
	slotBroken // none of the revision, and the target is not healthy
)

// slot is a node of a revision.
type slot struct {
	node      string
	isHealthy bool  // its target
	own, old  []int // the instances that must run: of the revision, and of those that it cannot run beside
	serves    bool  // one of them does
	isBusy    bool  // one of them, or one that stops, may exist
}

func (s *slot) state() slotState {
	switch {
	case len(s.own) > 0:
		return slotTaken
	case !s.isHealthy:
		return slotBroken
	case len(s.old) == 0:
		return slotVacant
	case s.serves:
		return slotOldServing
	}
	return slotOldFailing
}

// slots returns the nodes of a revision after the changes of this Plan, sorted by state.
func (p *planner) slots(revision int) (slots []*slot) {
	byNode := map[string]*slot{}
	for node, isHealthy := range place.EveryNode(p.v.spec(revision), p.v.Computes) {
		byNode[node] = &slot{node: node, isHealthy: isHealthy}
		slots = append(slots, byNode[node])
	}

	r := p.currentRollout()
	isRolling := r != nil && r.Current().Replace
	for i := range p.v.Instances {
		inst := &p.v.Instances[i]
		runsBeside := !isRolling && !p.v.spec(inst.Revision).EveryNode
		s := byNode[inst.Node]
		if s == nil || runsBeside || !p.isAlive(i) {
			continue
		}

		s.isBusy = true
		switch {
		case p.instance(i).Desired != core.DesiredRun:
			continue
		case inst.Revision == revision:
			s.own = append(s.own, i)
		default:
			s.old = append(s.old, i)
		}
		s.serves = s.serves || p.isServing(inst)
	}

	slices.SortFunc(slots, func(a, b *slot) int {
		return cmp.Or(cmp.Compare(a.state(), b.state()), cmp.Compare(a.node, b.node))
	})
	return slots
}

// scaleNodes is scale for such a revision. Only a rollout to another kind of revision asks for fewer than all nodes.
func (p *planner) scaleNodes(revision, count int) {
	p.drainUnfit(revision)

	slots := p.slots(revision)
	count = min(count, len(slots))
	for _, s := range slots[count:] {
		p.drain(s.own, fmt.Sprintf("more than the %d wanted", count))
	}
	p.fillSlots(revision, slots[:count])
}

// drainUnfit drains the instances of a revision that must leave their node, or make room for their replacement.
func (p *planner) drainUnfit(revision int) {
	g := p.group(revision)
	p.drain(g.of(classLate), "not healthy in time")
	p.countLate(g.of(classLate))
	p.drainForNodes(g.of(classMisplaced))
	p.drainExcluded(revision)

	slots := p.slots(revision)
	for _, s := range slots {
		if len(s.own) == 0 || !s.isHealthy {
			continue
		}
		p.drain(s.own[1:], "node "+s.node+" has another instance") // after a restore

		switch i := s.own[0]; p.classOf(&p.v.Instances[i]) {
		case classUnhealthy:
			if !p.isDelayed(revision) && !p.mayStayUnhealthy(&p.v.Instances[i]) { // until then, it may recover
				p.drain([]int{i}, "unhealthy")
				p.countFailure(i)
			}
		case classDown:
			p.drain([]int{i}, p.replacementReason(i))
		case classReplacing:
			if p.canDrainFirst(i, g, len(slots)) && !p.awaitsTrafficNode() {
				p.drain([]int{i}, p.replacementReason(i))
			}
		}
	}
}

// drainExcluded drains the instances of a revision on nodes that are drained, or no longer meet its constraints.
func (p *planner) drainExcluded(revision int) {
	violations := map[place.Key]string{}
	for i := range p.v.Computes {
		t := &p.v.Computes[i]
		if why := t.Violation(p.v.spec(revision).Constraints); why != "" && t.Healthy {
			violations[t.Key] = "node " + t.Node + " " + why
		}
	}

	for i := range p.v.Instances {
		inst := p.instance(i)
		if inst.Revision != revision || inst.Desired != core.DesiredRun || p.v.isNodeRemoved(&p.v.Instances[i]) {
			continue
		}
		key := place.Key{Node: inst.Node, Driver: inst.Driver, Name: inst.Target}
		if why := cmp.Or(p.v.node(&inst).DrainReason, violations[key]); why != "" {
			p.drain([]int{i}, why)
		}
	}
}

// isDelayed reports whether back-off delays new instances of a revision, and asks for a Plan at its end.
func (p *planner) isDelayed(revision int) bool {
	end, delayed := p.backoffEnd(revision)
	if delayed {
		p.wakeAt(end)
	}
	return delayed
}

// fillSlots asks for an instance on each empty node. It asks for a broken one, too, so that the status names it.
func (p *planner) fillSlots(revision int, slots []*slot) {
	var empty []string
	for _, s := range slots {
		if !s.isBusy {
			empty = append(empty, s.node)
		}
	}
	if len(empty) == 0 || p.awaitAfterRestore(revision) {
		return
	}

	if end, delayed := p.backoffEnd(revision); delayed {
		p.wakeAt(end)
		p.wait("the next start on %s is at %s%s", english.Some(empty, 3), formatClock(end), p.failureDetail(revision))
		return
	}
	for _, node := range empty {
		c := p.newCreate(revision, 1)
		c.Node = node
		p.out.Create = append(p.out.Create, c)
	}
}

// rollNodes is the rolling step to such a revision. On each node, the old instance ends before the new one starts.
func (p *planner) rollNodes(r *core.Rollout, roles map[int]role) {
	revision, _ := p.replacingRevision(r)
	for _, old := range replacedRevisions(r) {
		if p.v.spec(old).EveryNode {
			p.drainExcluded(old)
		}
	}
	p.drainUnfit(revision)

	slots := p.slots(revision)
	batch := slots[:min(roles[revision].count, len(slots))]
	if roles[revision].frozen {
		batch = nil
	}
	p.vacate(r, batch, slots)
	p.fillSlots(revision, batch)

	isPending := func(s *slot) bool { return len(s.own) == 0 || !s.serves }
	switch {
	case r.Phase < core.RolloutSwitching:
		p.keepOldNodes(r, batch)
	case !slices.ContainsFunc(slots, isPending): // the rest is on nodes that do not count
		for _, old := range replacedRevisions(r) {
			p.drainRevision(old, supersededReason(r, revision))
		}
	}

	// The whole batch has room, so from now on only another healthy instance extends the deadline.
	if r.Phase <= core.RolloutSwitching && len(batch) > r.Rolling.Made {
		next := *r.Rolling
		next.Made = len(batch)
		r.Rolling, r.Deadline = &next, p.now.Add(progressTimeout(p.v.spec(r.To)))
	}
	p.extendDeadline(r)
}

// vacate drains the old instances of a batch, while fewer than max_unavailable of all nodes lack a serving one.
func (p *planner) vacate(r *core.Rollout, batch, all []*slot) {
	revision, _ := p.replacingRevision(r)
	allowed := max(p.bounds(r).unavailable, p.firstBatch(r))
	for _, s := range all {
		if s.isHealthy && !s.serves {
			allowed--
		}
	}

	for _, s := range batch {
		switch s.state() {
		case slotBroken:
			p.wait("the compute target of node %s is not healthy", s.node)
		case slotOldFailing:
			p.drain(s.old, supersededReason(r, revision))
		case slotOldServing:
			mustWait := p.isDelayed(revision) || p.hasUnconfirmedDrain() || p.awaitsTrafficNode()
			if allowed > 0 && !mustWait {
				p.drain(s.old, supersededReason(r, revision))
				allowed--
			}
		}
	}
}

// keepOldNodes replaces the instances of From outside the first batch, which may wait long for an approval.
func (p *planner) keepOldNodes(r *core.Rollout, batch []*slot) {
	if !p.v.spec(r.From).EveryNode {
		return
	}

	p.drainUnfit(r.From)
	p.fillSlots(r.From, slices.DeleteFunc(p.slots(r.From), func(old *slot) bool {
		return slices.ContainsFunc(batch, func(s *slot) bool { return s.node == old.node })
	}))
}
