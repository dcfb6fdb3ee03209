package rollout

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/answers"
	"github.com/instarhq/instar/core/decide/undo"
)

// A revision is good when it has ended its bake without failing. A hurried fix can overtake a broken revision, and be
// broken, too. So each rollout inherits the last good revision from the one before it, and keeps that one warm.

// acceptedAfter is the time after which the active revision counts as good, whatever its rollout has shown. The cause
// may have been an outage, and a return to the revision before it would surprise by then.
const acceptedAfter = 24 * time.Hour

// inheritLastGood tells a new rollout what the one before it has shown about From. before may be nil.
func inheritLastGood(v *View, begun, before *core.Rollout, now time.Time) {
	// The services of an environment return together, to the revisions that have worked with each other.
	if before == nil || begun.Environment != nil || !v.Counting.HasOutcomes {
		return
	}
	if stored := v.Rollout; stored.Phase.Done() && now.Sub(stored.PhaseAt) > acceptedAfter {
		return
	}

	if before.To != begun.From {
		begun.LastGood, begun.FromFailed = before.LastGood, before.FromFailed // From has kept the traffic
		return
	}

	isProven := before.Phase.Good() && !before.IsFailing()
	if isProven || before.Kind == core.RolloutRollback {
		return
	}

	begun.LastGood = before.LastGood
	if begun.LastGood == 0 && !before.FromFailed {
		begun.LastGood = before.From
	}
	if begun.LastGood == begun.From {
		begun.LastGood = 0 // it was applied again
	}
	if begun.LastGood != 0 && before.Evidence != nil {
		begun.FromFailed = before.IsFailing() || answers.IsFailing(before.Evidence.New)
	}
}

// noteOldFailing updates what is known of a From that has never been good. It may have been overtaken before it had
// enough requests for a verdict, or may have recovered since.
func noteOldFailing(r *core.Rollout, old core.Answers) {
	switch {
	case r.LastGood == 0:
	case answers.IsFailing(old):
		r.FromFailed = true
	case old.Served() >= answers.Enough:
		r.FromFailed = false
	}
}

// endWarmAtSwitch ends the warm revision when the next one gets the traffic. The last good one stays through the bake.
func (p *planner) endWarmAtSwitch(r *core.Rollout) {
	if p.service.Previous != r.LastGood || r.LastGood == r.To {
		p.service.Previous, p.service.KeepUntil = 0, time.Time{}
	}
}

// keepsLastGoodWarm reports whether the last good revision stays warm after the bake, in place of From.
func (p *planner) keepsLastGoodWarm(r *core.Rollout) bool {
	if r.LastGood == 0 || p.service.Previous != r.LastGood {
		return false
	}

	judged := *r
	if j := p.v.judge(r); j != nil {
		judged.Evidence = &j.evidence
		noteOldFailing(&judged, j.evidence.Old)
	}
	return undo.Goal(&judged) == r.LastGood
}
