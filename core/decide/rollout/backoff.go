package rollout

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// After a failure the replacement is delayed by minDelay. Each further failure doubles the delay, up to maxDelay.
const (
	minDelay = time.Second
	maxDelay = 5 * time.Minute
)

// backoff returns the back-off of a revision, or nil.
func (p *planner) backoff(revision int) *core.Backoff {
	if b := p.service.Backoff; b != nil && b.Revision == revision {
		return b
	}
	if r := p.currentRollout(); r != nil && r.Backoff != nil && r.Backoff.Revision == revision {
		return r.Backoff
	}
	return nil
}

// backoffEnd returns when instances of a revision may be created again; delayed is false if they may be now. An end
// further away than maxDelay is ignored: the clock was set back.
func (p *planner) backoffEnd(revision int) (end time.Time, delayed bool) {
	b := p.backoff(revision)
	if b == nil || !p.now.Before(b.Until) || b.Until.Sub(p.now) > maxDelay {
		return time.Time{}, false
	}
	return b.Until, true
}

// recentBackoff returns the back-off of a revision unless it is forgotten.
func (p *planner) recentBackoff(revision int) *core.Backoff {
	if b := p.backoff(revision); b.IsRecent(p.now) {
		return b
	}
	return nil
}

// countFailure delays the next instance of a revision because instance i of it failed. All failures that one Plan sees
// count once, and so do those during a delay.
func (p *planner) countFailure(i int) {
	inst := &p.v.Instances[i]
	next := core.Backoff{Revision: inst.Revision}
	if b := p.recentBackoff(inst.Revision); b != nil {
		next = *b
	}
	_, delayed := p.backoffEnd(inst.Revision)
	if !delayed && !p.backedOff[inst.Revision] {
		next.Failures, next.Reason = next.Failures+1, ""
		if f := p.instanceFailure(i); f != nil {
			next.Reason = f.Message
		}
		next.Until = p.now.Add(retry.Delay(minDelay, maxDelay, next.Failures))
	}
	p.backedOff[inst.Revision] = true
	// One crash of an instance that worked says nothing about its node, and must not undo the spread.
	if !inst.Status.Verified || next.Failures > 1 {
		next.Avoid = avoidAlso(next.AvoidedNodes(), inst.Node, delayed)
	}
	switch r := p.currentRollout(); {
	case inst.Revision == p.service.Active:
		next.Since, next.Last = cmp.Or(next.Since, p.now), p.instanceFailure(i)
		p.service.Backoff = &next
	case r != nil:
		next.Last = nil
		r.Backoff = &next
	}
}

// avoidAlso adds a node to the avoided ones. If a new attempt has failed on an avoided node, no better node was left.
// Then the list begins again, so that the others get another turn.
func avoidAlso(nodes []string, node string, sameAttempt bool) *core.AvoidedNodes {
	switch {
	case !slices.Contains(nodes, node):
		nodes = append(slices.Clip(nodes), node)
	case !sameAttempt:
		nodes = []string{node}
	}
	return &core.AvoidedNodes{Nodes: nodes}
}

// avoidFailedNodes keeps new instances away from the nodes on which their revision has failed. While no instance is
// healthy, the cause may be elsewhere, such as a database. Then one instance tries another node, and the rest spread as
// usual.
func (p *planner) avoidFailedNodes(c Create) []Create {
	g, nodes := p.group(c.Revision), p.recentBackoff(c.Revision).AvoidedNodes()
	isElsewhere := func(i int) bool { return !slices.Contains(nodes, p.v.Instances[i].Node) }
	switch {
	case len(nodes) == 0:
	case g.healthy() > 0:
		c.Avoid = nodes
	case slices.ContainsFunc(g.of(classStarting), isElsewhere):
	case c.Count == 1:
		c.Avoid = nodes
	default:
		first := c
		first.Count, first.Avoid, c.Count = 1, nodes, c.Count-1
		return []Create{first, c}
	}
	return []Create{c}
}

// triedNodes is the number of nodes on which a rollback tries an instance that cannot start.
const triedNodes = 3

// mayWorkElsewhere reports whether a rollback must try another node after instance i could not start. Its revision has
// worked before, so the node is the likely cause.
func (p *planner) mayWorkElsewhere(r *core.Rollout, i int) bool {
	nodes := p.recentBackoff(r.To).AvoidedNodes()
	return r.Kind == core.RolloutRollback && len(nodes) < triedNodes-1 && !slices.Contains(nodes, p.v.Instances[i].Node)
}

// A rollout fails before its deadline if the instances of its new revision end in the same way at least minRepeats
// times in a row, for at least the repeatsShare-th part of the progress deadline: two minutes of the default ten. A
// program that exits until its database answers has that time; while another service is still starting, it has the
// whole deadline.
const (
	minRepeats   = 5
	repeatsShare = 5
)

// repeatedFailure counts how often in a row instances of To ended in the same way. It returns a failure if the next one
// would end like them, else nil.
func (p *planner) repeatedFailure(r *core.Rollout) *core.Failure {
	if p.countedRepeats {
		return nil
	}
	p.countedRepeats = true
	for _, i := range p.group(r.To).of(classEnded) {
		inst := &p.v.Instances[i]
		if _, delayed := p.backoffEnd(r.To); delayed || inst.Status.Phase != core.InstanceFailed ||
			inst.Status.Failure == nil {
			continue // counted with an earlier one, or not the program's failure
		}
		next := &core.Repeats{How: inst.Status.Failure.Way(), Since: p.now}
		if old := r.Repeats; old != nil && old.How == next.How {
			next.Count, next.Since = old.Count, old.Since
		}
		next.Count++
		r.Repeats = next
		if !p.isHopeless(r, next) {
			return nil
		}
		f := p.instanceFailure(i)
		return &core.Failure{
			Message: fmt.Sprintf("instances ended %d times in a row in the same way: %s", next.Count, f.Message), Logs: f.Logs,
		}
	}
	return nil
}

// isHopeless reports whether the next instance of To would end like the ones before. While requests are held, two
// failures are enough.
func (p *planner) isHopeless(r *core.Rollout, seen *core.Repeats) bool {
	if r.Recreate && r.Phase == core.RolloutVerifying {
		return seen.Count > 1
	}
	return seen.Count >= minRepeats && !p.v.OthersStarting &&
		p.now.Sub(seen.Since) >= progressTimeout(p.v.spec(r.To))/repeatsShare
}

// IsStarting reports whether the new revision of a rollout does not serve yet, but probably will: its instances do not
// end in the same way again and again.
func IsStarting(r *core.Rollout) bool {
	return r.Phase < core.RolloutCanary && (r.Repeats == nil || r.Repeats.Count < minRepeats)
}

// NeedsOthers reports whether Plan will read View.OthersStarting for a rollout.
func NeedsOthers(r *core.Rollout) bool { return r.Repeats != nil && r.Repeats.Count+1 >= minRepeats }
