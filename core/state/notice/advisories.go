package notice

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// describeSBOM describes that the content of an artifact cannot be read, or that an SBOM was imported. SBOMs
// by instar itself have no notice.
func (w *writer) describeSBOM() {
	now, ok := newObject(w, state.SBOMs)
	if !ok {
		return
	}
	before := oldObject[core.Bill](w)
	switch {
	case now.Failure != "" && now.Failures > 0 && (before == nil || before.Failure != now.Failure):
		w.add(core.TopicPatching, warning, core.Notice{Node: now.Node}, "the content of %s is not known: %s",
			now.Source, now.Failure)
	case now.Origin == core.BillImported && (before == nil || before.Document != now.Document):
		w.add(core.TopicPatching, notable, core.Notice{}, "%s has imported a bill of materials of %s, with %d packages",
			now.By, sbomName(&now), now.Packages)
	}
}

func sbomName(b *core.Bill) string {
	if b.Source != "" {
		return b.Source
	}
	return string(b.Digest)
}

// describeAdvisories describes sets of advisories that are new, have changed, or cannot be read.
func (w *writer) describeAdvisories() {
	before := oldObject[core.AdvisorySource](w)
	if w.op.Delete {
		w.add(core.TopicPatching, warning, core.Notice{}, "the advisories %s are removed", w.op.ID)
		return
	}
	now, ok := newObject(w, state.Advisories)
	if !ok {
		return
	}
	if before == nil || before.Digest != now.Digest {
		w.add(core.TopicPatching, notable, core.Notice{}, "there are new advisories %s, with %s",
			now.Name, english.Count(now.Records, "record"))
	}
	was := before != nil && before.Failure != ""
	switch {
	case now.Failure != "" && (!was || before.Failure != now.Failure):
		w.add(core.TopicPatching, warning, core.Notice{},
			"the advisories %s cannot be updated, and the old ones stay in use: %s", now.Name, now.Failure)
	case now.Failure == "" && was:
		w.add(core.TopicPatching, notable, core.Notice{}, "the advisories %s can be updated again", now.Name)
	}
}

// describeMatching describes when artifacts cannot be compared with new advisories, and when they can again.
func (w *writer) describeMatching() {
	now, ok := newObject(w, state.Matchings)
	if !ok {
		return
	}
	before := oldObject[core.Matching](w)
	was := before != nil && before.Failure != ""
	switch {
	case now.Failure != "" && (!was || before.Failure != now.Failure):
		w.add(core.TopicPatching, warning, core.Notice{}, "artifacts are not compared with the newest advisories: %s",
			now.Failure)
	case now.Failure == "" && was:
		w.add(core.TopicPatching, notable, core.Notice{}, "artifacts are compared with the newest advisories again")
	}
}
