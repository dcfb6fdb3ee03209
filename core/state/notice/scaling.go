package notice

import (
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// autoscaler is the principal of automatic scaling. Its changes of a count are described by the decision, with the
// reason.
const autoscaler = "autoscaler"

// describeScaling describes that the automatic scaling of a service was configured, paused or overridden.
func (w *writer) describeScaling() {
	about := core.Notice{Service: w.op.ID}
	before := oldObject[core.Scaling](w)
	if w.op.Delete {
		w.add(core.TopicService, notable, about, "service %s no longer scales automatically", w.op.ID)
		return
	}
	now, ok := newObject(w, state.Scalings)
	if !ok {
		return
	}
	switch {
	case before == nil:
		w.add(core.TopicService, notable, about, "service %s %s, from %d to %d instances",
			now.Service, scalingText(&now), now.Spec.Min, now.Spec.Max)
	case !before.Since.Equal(now.Since):
		w.add(core.TopicService, notable, about, "the automatic scaling of service %s has changed: from %d to %d instances",
			now.Service, now.Spec.Min, now.Spec.Max)
	}
	switch o := now.Override; {
	case o == nil && before != nil && before.Override != nil && before.Override.Until.After(w.meta.When()):
		w.add(core.TopicService, notable, about, "service %s scales automatically again", now.Service)
	case o == nil || before != nil && before.Override != nil && before.Override.Since.Equal(o.Since):
	case o.Count != nil:
		w.add(core.TopicService, notable, about, "%s has service %s run %s until %s%s",
			o.By, now.Service, english.Count(*o.Count, "instance"), formatEnd(o), withReason(o.Reason))
	default:
		w.add(core.TopicService, notable, about, "%s has paused the scaling of service %s until %s%s",
			o.By, now.Service, formatEnd(o), withReason(o.Reason))
	}
}

func scalingText(s *core.Scaling) string {
	if s.Spec.Mode == core.ScaleObserves {
		return "only records how it would scale"
	}
	return "scales automatically"
}

func formatEnd(o *core.ScaleOverride) string { return o.Until.UTC().Format("2006-01-02 15:04:05 MST") }

// describeDecision describes that automatic scaling has changed a count, or would have, with the reason.
func (w *writer) describeDecision() {
	now, ok := newObject(w, state.Decisions)
	if !ok || w.op.Delete {
		return
	}
	if before := oldObject[core.ScaleDecision](w); before != nil && before.At.Equal(now.At) {
		return
	}
	severity, verb := notable, "is"
	for _, l := range now.Limits {
		if l.By == core.BoundRoom {
			severity = warning
		}
	}
	if now.Mode == core.ScaleObserves {
		verb = "would be"
	}
	why := strings.TrimPrefix(now.Text, english.Count(now.From, "instance")+": ") // the sentence already has the count
	about := core.Notice{Service: now.Service}
	if now.To == now.From {
		w.add(core.TopicService, severity, about, "service %s would stay at %s%s",
			now.Service, english.Count(now.To, "instance"), withReason(why))
		return
	}
	w.add(core.TopicService, severity, about, "service %s %s scaled from %d to %s%s",
		now.Service, verb, now.From, english.Count(now.To, "instance"), withReason(why))
}
