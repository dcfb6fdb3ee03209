package notice

import "github.com/instarhq/instar/core"

// describeEvidence warns of a new revision that keeps its traffic although requests fail, once for each concern.
func (w *writer) describeEvidence(now, before *core.Rollout) {
	is := now.Evidence
	if is == nil || is.Warning == "" || before == nil {
		return
	}
	if was := before.Evidence; was != nil && was.Warning != "" && was.Concern == is.Concern {
		return
	}

	w.add(core.TopicRollout, warning, core.Notice{Service: now.Service}, "rollout %s: %s", now.ID(), is.Warning)
}
