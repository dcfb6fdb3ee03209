package rollout

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
)

// A rolling step replaces the instances of old revisions a few at a time, within max_surge and max_unavailable. During
// a rollback the roles are reversed: instances of From replace those of To.

// rollingLimits returns the limits that a strategy sets for rolling steps, or nil if it has none.
func rollingLimits(spec *core.RolloutSpec) *core.Rolling {
	if spec.Strategy != core.StrategyRolling {
		return nil
	}
	return &core.Rolling{MaxSurge: spec.MaxSurge, MaxUnavailable: spec.MaxUnavailable}
}

// defaultLimits apply when a rollout of another strategy must replace instances: it failed before its switch while
// other revisions served beside From.
var defaultLimits = core.Rolling{MaxSurge: "25%"}

// bounds are the limits of a rolling step in numbers of instances.
type bounds struct {
	surge, unavailable int
	maxAlive           int // at most so many instances of the service exist
	minHealthy         int // at least so many healthy ones serve
}

func (p *planner) bounds(r *core.Rollout) bounds {
	limits := r.Rolling
	if limits == nil {
		limits = &defaultLimits
	}
	most, least := max(p.service.Count, r.FromCount), min(p.service.Count, r.FromCount)
	b := bounds{surge: limits.MaxSurge.Up(most), unavailable: limits.MaxUnavailable.Down(least)}
	if b.surge == 0 && b.unavailable == 0 {
		b.unavailable = 1 // else no instance could ever be replaced
	}
	b.maxAlive, b.minHealthy = most+b.surge, least-b.unavailable
	return b
}

// budget is how many instances this Plan may still create.
type budget struct{ left int }

// take uses up at most n, and returns how many.
func (b *budget) take(n int) int {
	n = max(0, min(n, b.left))
	b.left -= n
	return n
}

// limitCreation limits the instances that this Plan creates to the surge.
func (p *planner) limitCreation(r *core.Rollout) {
	all, _ := p.countAlive()
	p.budget = &budget{left: p.bounds(r).maxAlive - all}
}

// firstBatch returns how many instances of To must be verified before the switch: all of them, or in a rolling rollout
// as many as the bounds allow at once.
func (p *planner) firstBatch(r *core.Rollout) int {
	if !r.Current().Replace {
		return p.service.Count
	}
	b := p.bounds(r)
	return min(cmp.Or(b.surge, b.unavailable), p.service.Count)
}

// countBeforeSwitch returns how many instances To should have before the switch: the first batch, and those that exist
// already.
func (p *planner) countBeforeSwitch(r *core.Rollout) int {
	return min(p.service.Count, max(p.firstBatch(r), p.group(r.To).expected()))
}

// drainedBeforeFirstBatch returns how many instances of From must drain before the first batch is created: without a
// surge it has no room.
func (p *planner) drainedBeforeFirstBatch(r *core.Rollout) int {
	if !r.Current().Replace || p.startsLater(r) || p.bounds(r).surge > 0 ||
		p.group(r.To).healthy() >= p.firstBatch(r) {
		return 0
	}
	return min(p.firstBatch(r), r.FromCount)
}

// replacedRevisions returns the revisions whose instances the current step replaces, in the order in which they drain.
func replacedRevisions(r *core.Rollout) []int {
	switch {
	case r.Phase != core.RolloutRollingBack:
		return slices.Concat(r.Others, []int{r.From})
	case r.SwitchedAt.IsZero():
		return r.Others // To never served
	}
	return append([]int{r.To}, r.Others...)
}

// replacingRevision returns the revision whose instances replace the others, and how many it should have.
func (p *planner) replacingRevision(r *core.Rollout) (revision, count int) {
	if r.Phase == core.RolloutRollingBack {
		return r.From, r.FromCount
	}
	return r.To, p.service.Count
}

// isAlive reports whether an instance may exist at its driver. One on a node that is down does not count.
func (p *planner) isAlive(i int) bool {
	inst := &p.v.Instances[i]
	return !inst.Status.Phase.Over() && p.v.node(&inst.Instance).State < NodeDown
}

// countAlive counts the instances of the service that may exist, and those of them that drain or are destroyed.
func (p *planner) countAlive() (all, stopping int) {
	for i := range p.v.Instances {
		if !p.isAlive(i) {
			continue
		}
		all++
		if p.instance(i).Desired != core.DesiredRun {
			stopping++
		}
	}
	return all, stopping
}

// countRunning counts the instances of some revisions whose desired state is still run.
func (p *planner) countRunning(revisions []int) int {
	n := 0
	for _, revision := range revisions {
		for c, indexes := range p.group(revision).classes {
			if c == classStopping || c == classEnded || c == classNodeRemoved {
				continue
			}
			for _, i := range indexes {
				if p.instance(i).Desired == core.DesiredRun {
					n++
				}
			}
		}
	}
	return n
}

// hasReplacedAll reports whether the stored state has all instances of the new revision healthy, and those of the old
// ones draining or ended.
func (p *planner) hasReplacedAll(r *core.Rollout) bool {
	revision, count := p.replacingRevision(r)
	healthy, left := p.group(revision).healthy(), p.countRunning(replacedRevisions(r))
	if healthy >= count && left == 0 {
		return p.hasSettled(r)
	}
	p.wait("%d of %d instances of revision %d serve, %d must still be replaced%s",
		healthy, count, revision, left, p.failureDetail(revision))
	return false
}

// createFirstBatch scales the revisions before the switch. Instances that serve users come first.
func (p *planner) createFirstBatch(r *core.Rollout, roles map[int]role) {
	surplus := -r.FromCount + p.drainedBeforeFirstBatch(r)
	for _, revision := range r.Others {
		surplus += p.group(revision).healthy()
	}
	for _, revision := range r.Others {
		surplus -= p.drainHealthy(revision, surplus, fmt.Sprintf("superseded by revision %d", r.To))
	}
	if from, ok := roles[r.From]; ok {
		p.scale(r.From, from.count)
	}
	if roles[r.To].frozen {
		return
	}
	count := roles[r.To].count
	p.replaceUnhealthy(r.To, count, count)
	p.scale(r.To, count)
}

// replaceNextBatch drains as many instances of the old revisions as the bounds allow, and creates as many new ones as
// there is room for.
func (p *planner) replaceNextBatch(r *core.Rollout) {
	revision, count := p.replacingRevision(r)
	reason := supersededReason(r, revision)
	b, g, olds := p.bounds(r), p.group(revision), replacedRevisions(r)
	serving := g.healthy()
	for _, old := range olds {
		o := p.group(old)
		p.drain(slices.Concat(o.of(classStarting), o.of(classLate), o.of(classMisplaced)), reason)
		serving += o.healthy()
	}
	complete := g.healthy() >= count
	if complete {
		for _, old := range olds {
			o := p.group(old)
			p.drain(slices.Concat(o.of(classUnhealthy), o.of(classUnreachable), o.of(classDown)), reason)
		}
	}
	need := p.countWithoutRoom(g, revision, count)
	need -= p.drainUnhealthy(olds, min(need, b.surge+b.unavailable-g.count(classStarting)), reason)
	surplus := max(serving-count, need)
	if complete {
		surplus = serving
	}
	surplus = min(surplus, serving-b.minHealthy)
	if surplus > 0 && !p.hasUnconfirmedDrain() {
		for _, old := range olds {
			surplus -= p.drainHealthy(old, surplus, reason)
		}
	}
	p.replaceUnhealthy(revision, count, b.surge+b.unavailable-g.count(classStarting))
	p.scale(revision, count)
}

// countWithoutRoom counts the missing instances of a revision for which there is no room, not even when all stopping
// instances are gone. It returns 0 while back-off delays new instances.
func (p *planner) countWithoutRoom(g *group, revision, count int) int {
	if end, delayed := p.backoffEnd(revision); delayed {
		if g.expected() < count {
			p.wakeAt(end)
		}
		return 0
	}
	_, stopping := p.countAlive()
	return max(0, count-g.expected()-max(0, p.budget.left)-stopping)
}

// drainUnhealthy drains at most n instances of old revisions that do not serve, and returns how many.
func (p *planner) drainUnhealthy(olds []int, n int, reason string) int {
	drained := 0
	for _, old := range olds {
		o := p.group(old)
		unhealthy := append(p.longestUnhealthy(o.of(classUnhealthy)), o.of(classUnreachable)...)
		unhealthy = unhealthy[:max(0, min(n-drained, len(unhealthy)))]
		p.drain(unhealthy, reason)
		drained += len(unhealthy)
	}
	return drained
}

// replaceUnhealthy drains at most n unhealthy instances of a revision whose replacements have no room beside them.
func (p *planner) replaceUnhealthy(revision, count, n int) {
	g := p.group(revision)
	unhealthy := p.longestUnhealthy(g.of(classUnhealthy))
	n = min(n, p.countWithoutRoom(g, revision, count), len(unhealthy))
	if n > 0 {
		p.drain(unhealthy[:n], "unhealthy")
	}
}

// drainHealthy drains at most n healthy instances of a revision, and returns how many.
func (p *planner) drainHealthy(revision, n int, reason string) int {
	if n <= 0 {
		return 0
	}
	g := p.group(revision)
	chosen := slices.Clone(g.of(classReplacing))
	if len(chosen) < n {
		chosen = append(chosen, p.chooseFromFullest(g.of(classHealthy), n-len(chosen))...)
	}
	chosen = chosen[:min(n, len(chosen))]
	p.drain(chosen, reason)
	return len(chosen)
}

// supersededReason says why instances of an old revision drain.
func supersededReason(r *core.Rollout, revision int) string {
	if r.Phase == core.RolloutRollingBack {
		return fmt.Sprintf("rollout %s rolls back to revision %d", r.ID(), revision)
	}
	return fmt.Sprintf("superseded by revision %d", revision)
}
