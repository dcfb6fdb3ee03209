package rollout

import (
	"cmp"
	"slices"

	"github.com/instarhq/instar/core"
)

// An instance that serves and must be replaced stays in its routes until its replacement serves (invariant I10). It
// does not matter why: an operator asked for it, its node is drained, or it has drifted.

// isReplacementAsked reports whether an operator asked to replace an instance or to drain its node, or its backend will
// end it.
func (p *planner) isReplacementAsked(inst *Instance) bool {
	return inst.Reason != "" || p.v.node(&inst.Instance).DrainReason != "" || inst.isUrgent()
}

func (i *Instance) isUrgent() bool { return i.Status.Drift != nil && i.Status.Drift.Urgent }

// withoutStopping removes the instances that their backend is ending from the members of a pool, if another instance
// takes their requests.
func (p *planner) withoutStopping(members []int, route *core.RouteSpec) []int {
	isStopping := func(i int) bool {
		drift := p.v.Instances[i].Status.Drift
		return drift != nil && drift.Stopping
	}
	if !slices.ContainsFunc(members, isStopping) {
		return members
	}

	others := slices.Clone(members)
	for revision, r := range p.assignRoles() {
		if r.serves && p.v.routeSpec(revision, route.Name) != nil {
			others = append(others, p.servingInstances(revision)...)
		}
	}
	if len(slices.DeleteFunc(others, isStopping)) == 0 {
		return members
	}
	return slices.DeleteFunc(members, isStopping)
}

// isRolling reports whether a rollout replaces instances within its own bounds now.
func (p *planner) isRolling() bool {
	r := p.v.currentRollout()
	return r != nil && r.Current().Replace
}

// HasDrift reports whether the service has instances that must be replaced because of drift.
func (v *View) HasDrift() bool {
	for i := range v.Instances {
		if v.isDrifted(&v.Instances[i]) {
			return true
		}
	}
	return false
}

// isDrifted reports whether an instance must be replaced because of drift. During a rollout none is: it brings new
// instances anyway, or needs the old ones to roll back.
func (v *View) isDrifted(inst *Instance) bool {
	r := v.currentRollout()
	return inst.Status.Drift != nil && inst.Desired == core.DesiredRun && !inst.Status.Phase.Over() &&
		(r == nil || r.Phase == core.RolloutRetiring)
}

// isDriftDue reports whether an instance has drifted, and it is the service's turn to replace such instances.
func (p *planner) isDriftDue(inst *Instance) bool { return !p.v.DeferDrift && p.v.isDrifted(inst) }

// reportDrift adds one sentence for each cause of drift to what the service waits for.
func (p *planner) reportDrift(roles map[int]role) {
	var causes core.DriftCauses
	for i := range p.v.Instances {
		inst := &p.v.Instances[i]
		if _, kept := roles[inst.Revision]; kept && p.v.isDrifted(inst) {
			causes.Add(&inst.Status)
		}
	}
	for i := range causes {
		p.wait("%s", causes[i].Sentence(p.now))
	}
}

// replacementReason says why an instance that serves must be replaced; empty if the instance has a reason already.
func (p *planner) replacementReason(i int) string {
	inst := &p.v.Instances[i]
	switch {
	case inst.Reason != "":
		return ""
	case p.isDriftDue(inst), inst.isUrgent():
		return inst.Status.Drift.Message
	}
	return p.nodeReason(i)
}

// replacementOrder returns the instances of a group that serve and must be replaced: first urgent ones, then those that
// an operator asked to replace, then drifted ones, then those on drained nodes.
func (p *planner) replacementOrder(g *group) []int {
	rank := func(i int) int {
		switch inst := &p.v.Instances[i]; {
		case inst.isUrgent():
			return -1
		case inst.Reason != "":
			return 0
		case p.v.node(&inst.Instance).DrainReason == "":
			return 1
		}
		return 2
	}
	return slices.SortedStableFunc(slices.Values(g.of(classReplacing)), func(a, b int) int {
		return cmp.Compare(rank(a), rank(b))
	})
}

// drainReplaced drains the instances whose replacements serve, and those that may drain before that.
func (p *planner) drainReplaced(revision, count int) {
	g := p.group(revision)
	surplus := max(g.healthy()-count, 0)
	for _, i := range p.replacementOrder(g) {
		switch {
		case surplus > 0:
			surplus--
		case !p.canDrainFirst(i, g, count):
			continue
		}
		p.drain([]int{i}, p.replacementReason(i))
	}
}

// canDrainFirst reports whether an instance may drain before its replacement is created. That is so for revisions whose
// rolling rollouts have no surge, within max_unavailable. Drift alone never takes the last instance.
func (p *planner) canDrainFirst(i int, g *group, count int) bool {
	inst := &p.v.Instances[i]
	spec := &p.v.spec(inst.Revision).Rollout
	if !hasNoSurge(spec) || p.budget != nil || p.v.node(&inst.Instance).DrainReason != "" || p.isPaused(inst.Revision) {
		return false
	}
	if inst.Status.Obstacle != "" {
		return false
	}

	least := count - max(1, spec.MaxUnavailable.Down(count))
	if inst.Reason == "" {
		least = max(least, 1)
	}
	left := g.healthy()
	for _, j := range slices.Concat(g.of(classHealthy), g.of(classReplacing)) {
		if p.isDrainedNow(j) {
			left--
		}
	}
	end, delayed := p.backoffEnd(inst.Revision)
	if delayed {
		p.wakeAt(end)
	}
	return left > max(least, 0) && !delayed && !p.hasUnconfirmedDrain()
}

// hasNoSurge reports whether a strategy forbids instances beyond the desired count.
func hasNoSurge(spec *core.RolloutSpec) bool {
	limits := rollingLimits(spec)
	return limits != nil && limits.MaxSurge.None()
}

// replacementSurge returns how many instances beyond count may exist while some are replaced: max_surge if the revision
// declares it and only serving instances are replaced, else a quarter of count, or one for each urgent replacement.
func (p *planner) replacementSurge(revision, count int) int {
	g, limits := p.group(revision), rollingLimits(&p.v.spec(revision).Rollout)
	urgent := 0
	for _, i := range g.of(classReplacing) {
		if p.v.Instances[i].isUrgent() {
			urgent++
		}
	}
	usual := max(1, count/4, urgent)
	if p.budget != nil || limits == nil || g.count(classUnhealthy)+g.count(classDown) > 0 {
		return usual // during a rolling step, the budget is the limit
	}
	for _, i := range g.of(classReplacing) {
		if p.v.node(&p.v.Instances[i].Instance).DrainReason != "" {
			return usual // replacements go to other nodes
		}
	}
	return limits.MaxSurge.Up(count)
}

// countPresent counts the instances of a revision that use up count and surge: those that serve, may serve or start,
// and without a surge also those that have not ended yet.
func (p *planner) countPresent(revision, count int) int {
	g := p.group(revision)
	unwell := g.count(classUnhealthy) + g.count(classUnreachable)
	for _, i := range g.of(classDown) {
		if p.v.node(&p.v.Instances[i].Instance).State == NodeReady {
			unwell++
		}
	}
	n := min(g.healthy()+unwell, count) + g.count(classStarting)
	if p.budget != nil || !hasNoSurge(&p.v.spec(revision).Rollout) {
		return n
	}
	for i := range p.v.Instances {
		if p.v.Instances[i].Revision == revision && p.isAlive(i) && p.v.Instances[i].Desired != core.DesiredRun {
			n++
		}
	}
	return n
}
