package notice

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// describePolicy describes that a policy was created, changed or deleted.
func (w *writer) describePolicy() {
	now, ok := newObject(w, state.Policies)
	if !ok {
		return
	}
	before := oldObject[core.Policy](w)
	switch {
	case !now.Deleted.IsZero():
		w.add(core.TopicPolicy, notable, core.Notice{}, "policy %s is deleted", now.Name)
	case before == nil || !before.Deleted.IsZero():
		w.add(core.TopicPolicy, notable, core.Notice{}, "policy %s is in force: %s", now.Name, effects[now.Spec.Level])
	case before.Version != now.Version:
		w.add(core.TopicPolicy, notable, core.Notice{}, "policy %s has changed: version %d is in force: %s",
			now.Name, now.Version, effects[now.Spec.Level])
	}
}

// effects describes what happens to a change that violates a policy, by the policy's level.
var effects = map[core.PolicyLevel]string{
	core.PolicyObserves: "changes that break it are recorded", core.PolicyWarns: "changes that break it get a warning",
	core.PolicyDenies: "changes that break it are refused",
}

func (w *writer) describeException() {
	before := oldObject[core.PolicyException](w)
	now, ok := newObject(w, state.Exceptions)
	switch {
	case ok && before == nil:
		w.add(core.TopicPolicy, warning, core.Notice{Service: now.Service}, "%s lets service %s break policy %s until %s%s",
			now.By, now.Service, now.Policy, now.Until.UTC().Format("2006-01-02 15:04:05 MST"), withReason(now.Reason))
	case w.op.Delete && before != nil:
		w.add(core.TopicPolicy, notable, core.Notice{Service: before.Service},
			"the exception of service %s from policy %s has ended", before.Service, before.Policy)
	}
}

func (w *writer) describeViolation() {
	before := oldObject[core.PolicyViolation](w)
	now, ok := newObject(w, state.Violations)
	switch {
	case ok && (before == nil || before.Exception != "" && now.Exception == ""):
		severity, as := warning, ""
		if now.Exception != "" {
			severity, as = notable, " (exception "+now.Exception+")"
		} else if now.Level == core.PolicyObserves {
			severity = notable
		}
		w.add(core.TopicPolicy, severity, core.Notice{Service: now.Service}, "service %s breaks policy %s%s%s",
			now.Service, now.Policy, as, withReason(now.Message))
	case w.op.Delete && before != nil:
		w.add(core.TopicPolicy, notable, core.Notice{Service: before.Service}, "service %s no longer breaks policy %s",
			before.Service, before.Policy)
	}
}

func (w *writer) describeRefusal() {
	if now, ok := newObject(w, state.Refusals); ok {
		w.add(core.TopicPolicy, warning, core.Notice{Service: now.Service},
			"policy %s has refused a change of service %s by %s%s", now.Policy, now.Service, now.By, withReason(now.Message))
	}
}
