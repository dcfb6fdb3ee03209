package notice

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// describeStream describes changes of the receivers of the audit log.
func (w *writer) describeStream() {
	before := oldObject[core.Stream](w)
	now, ok := newObject(w, state.Streams)
	switch {
	case !ok && before != nil:
		w.add(core.TopicAudit, warning, core.Notice{}, "the audit log is no longer sent to %s: the stream %s was deleted",
			before.URL, before.Name)
	case ok && before == nil:
		w.add(core.TopicAudit, notable, core.Notice{}, "the audit log is sent to %s by the stream %s", now.URL, now.Name)
	case ok && before.URL != now.URL:
		w.add(core.TopicAudit, notable, core.Notice{}, "the stream %s sends the audit log to %s; before, it was %s",
			now.Name, now.URL, before.URL)
	}
}

func (w *writer) describeStreamStatus() {
	now, ok := newObject(w, state.StreamStates)
	if !ok {
		return
	}
	before := oldObject[core.StreamStatus](w)
	failed := before != nil && before.Failing != nil
	switch {
	case now.Failing != nil && (!failed || before.Failing.Error != now.Failing.Error):
		w.add(core.TopicAudit, warning, core.Notice{}, "the stream %s of the audit log is behind, at record %d: %s",
			now.Name, now.Seq, now.Failing.Error)
	case now.Failing == nil && failed:
		w.add(core.TopicAudit, notable, core.Notice{}, "the stream %s of the audit log works again", now.Name)
	}
}
