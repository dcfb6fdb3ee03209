package notice

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/answers"
)

// describeEvidence warns of a new revision that keeps its traffic although requests fail, once for each concern. It
// also tells that the old revision fails after a rollback, too.
func (w *writer) describeEvidence(now, before *core.Rollout) {
	if before != nil && now.HasMetOutage() && !before.HasMetOutage() {
		w.add(core.TopicRollout, warning, core.Notice{Service: now.Service}, "rollout %s: %s",
			now.ID(), answers.DescribeReturn(now.From, now.Return.Answers))
	}

	is := now.Evidence
	if is == nil || is.Warning == "" || before == nil {
		return
	}
	if was := before.Evidence; was != nil && was.Warning != "" && was.Concern == is.Concern {
		return
	}

	w.add(core.TopicRollout, warning, core.Notice{Service: now.Service}, "rollout %s: %s", now.ID(), is.Warning)
}
