package notice

import (
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

const (
	notable  = core.SeverityNotice
	warning  = core.SeverityWarning
	critical = core.SeverityCritical
)

func (w *writer) describeService() {
	about := core.Notice{Service: w.op.ID}
	if w.op.Delete {
		w.add(core.TopicService, notable, about, "service %s is gone", w.op.ID)
		return
	}
	now, ok := newObject(w, state.Services)
	if !ok {
		return
	}
	before := oldObject[core.Service](w)
	switch {
	case before == nil:
		w.add(core.TopicService, notable, about, "service %s is new, with %s",
			now.Name, english.Count(now.Count, "wanted instance"))
	case now.Deleting && !before.Deleting:
		w.add(core.TopicService, notable, about, "service %s is being deleted", now.Name)
	case now.Count != before.Count && w.meta.Principal != autoscaler:
		w.add(core.TopicService, notable, about, "service %s is scaled from %d to %s",
			now.Name, before.Count, english.Count(now.Count, "instance"))
	}
	w.describeRoom(&now, before, about)
	w.describeRetirement(&now, before, about)
	if b := now.Backoff; b != nil && b.Failures > 1 &&
		(before == nil || before.Backoff == nil || before.Backoff.Failures < b.Failures) {
		w.add(core.TopicService, warning, about,
			"instances of revision %d of %s have failed %d times in a row; replacements wait until %s",
			b.Revision, now.Name, b.Failures, b.Until.UTC().Format(time.TimeOnly))
	}
}

// describeRoom describes that the targets have too little room for the instances of a service, or enough again.
func (w *writer) describeRoom(now, before *core.Service, about core.Notice) {
	had := before != nil && before.Unplaced != nil
	switch {
	case now.Unplaced != nil && (!had || before.Unplaced.Instances != now.Unplaced.Instances):
		w.add(core.TopicService, warning, about, "service %s has no room for %d of its instances: %s",
			now.Name, now.Unplaced.Instances, now.Unplaced.Reason)
	case now.Unplaced == nil && had:
		w.add(core.TopicService, notable, about, "service %s has room for all of its instances again", now.Name)
	}

	if before == nil {
		return
	}
	switch {
	case now.Unmet != nil && before.Unmet == nil:
		w.add(core.TopicService, warning, about, "service %s cannot scale out for its load, for lack of %s",
			now.Name, now.Unmet.Reason)
	case now.Unmet == nil && before.Unmet != nil:
		w.add(core.TopicService, notable, about, "service %s has room for its load again", now.Name)
	}
	if now.Evicted != nil && before.Evicted == nil {
		w.add(core.TopicService, notable, about,
			"the warm revision %d of service %s stops, because instances that serve need its room",
			now.Evicted.Revision, now.Name)
	}
}

func (w *writer) describeRollout() {
	now, ok := newObject(w, state.Rollouts)
	if !ok {
		return
	}
	before := oldObject[core.Rollout](w)
	about := core.Notice{Service: now.Service}
	if before == nil {
		w.add(core.TopicRollout, notable, about, "rollout %s has begun: revision %s%s",
			now.ID(), formatRevisions(&now), withReason(now.Reason))
	}
	if before != nil && before.Suspended == "" && now.Suspended != "" {
		w.add(core.TopicRollout, notable, about, "rollout %s is suspended: %s", now.ID(), now.Suspended)
	}
	if before != nil && before.Suspended != "" && now.Suspended == "" && now.AbortAsked == "" && !now.Phase.Over() {
		w.add(core.TopicRollout, notable, about, "rollout %s continues, and its step begins again", now.ID())
	}
	if before != nil && before.AbortAsked == "" && now.AbortAsked != "" {
		w.add(core.TopicRollout, warning, about, "rollout %s will be aborted: %s", now.ID(), now.AbortAsked)
	}
	if before != nil && now.Phase == core.RolloutCanary && now.Canary.Paused != "" &&
		(before.Canary == nil || before.Canary.Paused == "") {
		w.add(core.TopicRollout, warning, about, "rollout %s is %s", now.ID(), now.Canary.Paused)
	}
	if before != nil && len(now.Approvals) > len(before.Approvals) {
		a, verb := &now.Approvals[len(now.Approvals)-1], "approved"
		if a.Rejected {
			verb = "rejected"
		}
		w.add(core.TopicRollout, notable, about, "rollout %s was %s by %s%s", now.ID(), verb, a.By, withReason(a.Reason))
	}
	w.describeEvidence(&now, before)
	if before == nil && now.Phase == core.RolloutProvisioning ||
		before != nil && before.Phase == now.Phase && before.Current().Weight == now.Current().Weight {
		return
	}
	severity, sentence := describePhase(&now)
	if now.Phase.Done() {
		severity, sentence = describeEnd(&now, before, otherObject[core.Service](w, core.KindService, now.Service))
	}
	if sentence != "" {
		w.add(core.TopicRollout, severity, about, "rollout %s%s", now.ID(), sentence)
	}
}

// describeVerdict tells why an analysis does not let a step end. A failure and the end of the step are told by the
// rollout.
func (w *writer) describeVerdict() {
	now, ok := newObject(w, state.Verdicts)
	if !ok || now.Outcome == core.OutcomePass || now.Outcome == core.OutcomeFail {
		return
	}
	if before := oldObject[core.Verdict](w); before != nil && before.Step == now.Step && before.Outcome == now.Outcome {
		return
	}
	w.add(core.TopicRollout, warning, core.Notice{Service: now.Service}, "rollout %s cannot go on: %s",
		now.Rollout, now.Text)
}

// describePhase returns the end of a sentence that begins with the rollout.
func describePhase(r *core.Rollout) (core.Severity, string) {
	why := ""
	if r.Failure != nil {
		why = withReason(r.Failure.Message)
	}
	switch r.Phase {
	case core.RolloutVerifying:
		if r.Current().Replace {
			return notable, " is verifying: the first instances of revision " + number(r.To) + " run"
		}
		if r.Recreate {
			return notable, ": revision " + number(r.From) + " ends, revision " + number(r.To) + " begins, and requests wait"
		}
		return notable, " is verifying: all instances of revision " + number(r.To) + " run"
	case core.RolloutApproving:
		return warning, " waits for an approval of revision " + number(r.To) + ": instar rollout approve " + r.ID()
	case core.RolloutCanary:
		severity, next := notable, ""
		if r.Current().Approval != nil {
			severity, next = warning, ", and needs an approval: instar rollout approve "+r.ID()
		} else if r.Current().Manual {
			severity, next = warning, ", until a person decides: instar rollout promote "+r.ID()
		}
		return severity, fmt.Sprintf(": revision %d gets %d %% of the requests%s", r.To, r.Current().Weight, next)
	case core.RolloutSwitching:
		if r.Current().Replace {
			return notable, " replaces the instances of revision " + number(r.From) + ", a few at a time"
		}
		if r.Recreate {
			return notable, ": revision " + number(r.To) + " is verified, and requests go on"
		}
		return notable, " switches the traffic to revision " + number(r.To)
	case core.RolloutBaking:
		return notable, ": revision " + number(r.To) + " has the traffic and is watched"
	case core.RolloutRollingBack:
		return warning, " goes back to revision " + number(r.From) + why
	default:
		return notable, " is " + r.Phase.String()
	}
}

// formatRevisions returns the revisions of a rollout: "1 → 2", or the first revision alone.
func formatRevisions(r *core.Rollout) string {
	if r.From == 0 {
		return number(r.To)
	}
	return number(r.From) + " → " + number(r.To)
}

// describeInstance tells when an instance fails, and when a verified one becomes unhealthy or healthy. All other
// changes are made by a rollout or a replacement, which has its own notices.
func (w *writer) describeInstance() {
	now, ok := newObject(w, state.InstanceStatuses)
	if !ok || now.Run != "" { // the notice of the task's run describes the end
		return
	}
	about := core.Notice{Service: now.Service, Node: now.Node}
	if now.Phase == core.InstanceGone && now.Failure != nil {
		if before := oldObject[core.InstanceStatus](w); before != nil && before.Failure == nil {
			w.add(core.TopicInstance, warning, about, "instance %s on %s %s", now.ID, now.Node, now.Failure.Message)
		}
		return
	}
	if now.Shutdown { // the notice of its node describes that
		return
	}
	over := now.Phase == core.InstanceFailed || now.Phase == core.InstanceLost
	running := now.Phase == core.InstanceRunning && now.Verified
	if !over && !running {
		return
	}
	before := oldObject[core.InstanceStatus](w)
	w.collectDrift(&now, before)
	switch {
	case over && (before == nil || before.Phase != now.Phase):
		why := ""
		if now.Failure != nil {
			why = withReason(now.Failure.Message)
		}
		w.add(core.TopicInstance, warning, about, "instance %s on %s %s%s", now.ID, now.Node, endText(now.Phase), why)
	case !running || before == nil || !before.Verified:
	case before.Healthy && !now.Healthy:
		w.add(core.TopicInstance, warning, about, "instance %s on %s is not healthy%s",
			now.ID, now.Node, withReason(now.Unhealthy))
	case !before.Healthy && now.Healthy:
		w.add(core.TopicInstance, notable, about, "instance %s on %s is healthy again", now.ID, now.Node)
	}
}

func endText(p core.InstancePhase) string {
	if p == core.InstanceLost {
		return "is lost"
	}
	return "has failed"
}

// describeReplacement tells that a running instance will be replaced because of a request.
func (w *writer) describeReplacement() {
	now, ok := newObject(w, state.Instances)
	if !ok || now.Desired != core.DesiredRun || now.Reason == "" {
		return
	}
	if before := oldObject[core.Instance](w); before != nil && before.Reason == "" {
		about := core.Notice{Service: now.Service, Node: now.Node}
		w.add(core.TopicInstance, notable, about, "instance %s on %s will be replaced: %s", now.ID, now.Node, now.Reason)
	}
}
