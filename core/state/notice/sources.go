package notice

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

func (w *writer) addSource(severity core.Severity, format string, args ...any) {
	w.add(core.TopicSource, severity, core.Notice{}, "source %s "+format, append([]any{w.op.ID}, args...)...)
}

// describeSource describes what an operator has done with a source.
func (w *writer) describeSource() {
	now, exists := newObject(w, state.Sources)
	switch before := oldObject[core.Source](w); {
	case !exists:
		w.addSource(notable, "was deleted; its services keep running")
	case before != nil && before.Paused == "" && now.Paused != "":
		w.addSource(notable, "is paused")
	case before != nil && before.Paused != "" && now.Paused == "":
		w.addSource(notable, "is resumed")
	case w.meta.HasVerb(core.VerbSourcePut):
		w.addSource(notable, "follows the branch %s of %s", now.Spec.Branch, now.Spec.URL)
	}
}

// describeSourceStatus describes applied and refused commits, and the beginning and the end of failures.
func (w *writer) describeSourceStatus() {
	now, exists := newObject(w, state.SourceStates)
	before := oldObject[core.SourceStatus](w)
	if !exists || before == nil {
		return
	}
	if now.Failing == nil && before.Failing != nil {
		w.addSource(notable, "can read its repository again")
	}
	if a := now.Applied; a != nil && w.meta.HasVerb(core.VerbServiceApply) {
		w.addSource(notable, "has applied commit %s%s", a.Commit.Short(), withReason(a.Commit.Subject))
	}
	if r, was := now.Refused, before.Refused; r != nil &&
		(was == nil || was.Commit.ID != r.Commit.ID || was.Error != r.Error) {
		w.addSource(warning, "has refused commit %s: %s", r.Commit.Short(), r.Error)
	}
	for _, service := range now.Undeclared {
		if !slices.Contains(before.Undeclared, service) {
			w.addSource(notable, "no longer declares the service %s, which still runs", service)
		}
	}
	w.describeSourceFailure("read its repository", before.Failing, now.Failing)
	w.describeSourceFailure("report results on commits", before.Reporting, now.Reporting)
	w.describeSourceFailure("put plans on merge requests", before.Planning, now.Planning)
}

func (w *writer) describeSourceFailure(action string, before, now *core.Failing) {
	if now != nil && before == nil {
		w.addSource(warning, "cannot %s: %s", action, now.Error)
	}
}
