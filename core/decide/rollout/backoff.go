package rollout

import (
	"fmt"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// After a failure the replacement is delayed by minDelay. Each further failure doubles the delay, up to maxDelay.
// After forgetAfter without a failure the count starts again.
const (
	minDelay    = time.Second
	maxDelay    = 5 * time.Minute
	forgetAfter = 10 * time.Minute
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

// countFailure delays the next instance of a revision because instance i of it failed. All failures that one Plan sees
// count once, and so do those during a delay.
func (p *planner) countFailure(i int) {
	revision := p.v.Instances[i].Revision
	if p.backedOff[revision] {
		return
	}
	p.backedOff[revision] = true
	if _, delayed := p.backoffEnd(revision); delayed {
		return
	}
	next := &core.Backoff{Revision: revision, Failures: 1}
	if b := p.backoff(revision); b != nil && !p.now.After(b.Until.Add(forgetAfter)) {
		next.Failures = b.Failures + 1
	}
	if f := p.instanceFailure(i); f != nil {
		next.Reason = f.Message
	}
	next.Until = p.now.Add(retry.Delay(minDelay, maxDelay, next.Failures))
	switch r := p.currentRollout(); {
	case revision == p.service.Active:
		p.service.Backoff = next
	case r != nil:
		r.Backoff = next
	}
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
		next := &core.Repeats{How: withoutDuration(inst.Status.Failure), Since: p.now}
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

// withoutDuration returns a failure's message without its duration: "exited with status 1" for "exited with status 1
// after 27ms".
func withoutDuration(f *core.Failure) string {
	how, _, _ := strings.Cut(f.Message, " after ")
	return how
}

// IsStarting reports whether the new revision of a rollout does not serve yet, but probably will: its instances do not
// end in the same way again and again.
func IsStarting(r *core.Rollout) bool {
	return r.Phase < core.RolloutCanary && (r.Repeats == nil || r.Repeats.Count < minRepeats)
}

// NeedsOthers reports whether Plan will read View.OthersStarting for a rollout.
func NeedsOthers(r *core.Rollout) bool { return r.Repeats != nil && r.Repeats.Count+1 >= minRepeats }
