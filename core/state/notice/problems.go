package notice

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// describeProblem tells that a problem lasts, with its cause and its remedy, or that it has ended.
func (w *writer) describeProblem() {
	if p, lasts := newObject(w, state.Problems); lasts {
		text := p.Message
		if p.Cause != nil {
			text += withReason(p.Cause.Message)
		}
		if p.Hint != "" {
			text += " (" + p.Hint + ")"
		}
		about := core.Notice{Service: p.Service, Node: p.Node, Remedies: p.Remedies}
		w.add(core.TopicProblem, p.Severity, about, "%s", text)
	} else if old := oldObject[core.LastingProblem](w); old != nil {
		w.add(core.TopicProblem, notable, core.Notice{Service: old.Service, Node: old.Node}, "resolved: %s", old.Message)
	}
}
