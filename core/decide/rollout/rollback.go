package rollout

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/undo"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Abort ends the rollout in progress: before its switch it fails, after it it rolls back. Aborting a rollout that rolls
// back already changes nothing.
func Abort(v View, reason string) (Change, error) {
	name := v.Service.Name
	r := v.currentRollout()
	if r == nil {
		return Change{}, core.Errorf(core.CodeConflict, "service %q has no rollout in progress", name).
			WithObject(core.KindService, name).WithHint("`instar service history %s` lists its revisions", name)
	}
	conflict := func(format string, args ...any) *core.Error {
		return core.Errorf(core.CodeConflict, format, args...).WithObject(core.KindRollout, r.ID())
	}
	switch {
	case v.Service.Deleting:
		return Change{}, checkNotDeleted(&v)
	case r.Phase == core.RolloutRetiring:
		return Change{}, conflict("rollout %s is complete: revision %d serves, and revision %d is only kept warm",
			r.ID(), r.To, r.From).
			WithHint("%s", undo.Advice(r, &v.Service))
	case r.Phase == core.RolloutRollingBack, r.AbortAsked != "":
		return Change{Service: v.Service, Goal: r.From, Note: fmt.Sprintf("rollout %s is rolling back already", r.ID())}, nil
	case r.Phase >= core.RolloutSwitching && r.From == 0:
		return Change{}, conflict("rollout %s cannot roll back: no revision was active before %d", r.ID(), r.To).
			WithHint("apply a better one, or end the service with `instar service delete %s`", name)
	}
	ended := *r
	ended.AskAbort(core.RolloutAbort{Cause: core.AbortedByOperator}, reason)
	return Change{Service: v.Service, Ended: &ended, Goal: r.From}, nil
}

// Rollback returns the service to revision to. 0 undoes the newest deploy: the revision that it replaced serves again,
// or the last good one if that revision fails. If the deploy is undone already, by itself or by a command, nothing
// changes. So a rollback may be repeated, and a script may run it after any failed apply. history has every rollout of
// the service that is still stored.
func Rollback(v View, to int, history []core.Rollout, request core.RolloutRequest, now time.Time) (Change, error) {
	if err := checkNotDeleted(&v); err != nil {
		return Change{}, err
	}
	name, expected := v.declaredName(), v.expectedRevision()
	skipped := ""
	if to == 0 {
		last := newestDeploy(history)
		switch {
		case last == nil:
			return Change{}, core.Errorf(core.CodeConflict,
				"service %q: no stored rollout is a deploy that could be undone", name).
				WithObject(core.KindService, name).
				WithHint("name a revision with `%s`; `instar service history %s` lists them",
					core.Command("rollback", name, "-to", "N"), name)
		case last.To != expected && !v.isStillFailing(last, expected):
			return Change{Service: v.Service, Goal: expected, Note: undoneNote(name, last, expected)}, nil
		case last.From == 0 && v.Service.Active != 0:
			return Change{}, core.Errorf(core.CodeConflict, "service %q has no revision before %d", name, last.To).
				WithObject(core.KindService, name).
				WithHint("apply a better one, or end the service with `instar service delete %s`", name)
		}
		to = v.goalOf(last)
		if to != last.From {
			skipped = fmt.Sprintf("%s: revision %d has never proved good, so this returns to revision %d; for the other one: "+
				"instar rollback %[1]s -to %[2]d", name, last.From, to)
		}
	}
	if to != 0 && v.Specs[to] == nil {
		hint := "`instar service history " + name + "` lists them"
		if to > 0 && to < v.Service.Revisions {
			hint += "; older ones are in the audit log, from which `instar checkpoint restore TIME` takes all services"
		}
		return Change{}, core.Errorf(core.CodeNotFound, "service %q has no revision %d", name, to).
			WithObject(core.KindRevision, core.RevisionID(v.Service.Name, to)).
			WithHint("%s", hint)
	}
	r := v.currentRollout()
	switch {
	case to == expected:
		note := fmt.Sprintf("revision %d serves already", to)
		if r != nil && !r.Phase.Done() {
			note = fmt.Sprintf("rollout %s to revision %d is in progress already", r.ID(), to)
		}
		return Change{Service: v.Service, Goal: to, Note: note}, nil
	case r != nil && r.Phase != core.RolloutRetiring && to == r.From:
		return Abort(v, request.Text())
	}
	if err := checkApproved(&v, to, history); err != nil {
		return Change{}, err
	}
	count := v.Service.Count
	if v.canScaleToZero() {
		count = max(count, 1) // without an instance the revision could not be verified
	}
	start := Start{
		To: to, Count: count, Kind: core.RolloutRollback, Reason: request.Text(), Request: request,
		OneByOne: v.isCramped(to, count),
	}
	c, err := Begin(v, start, now)
	c.Goal = to
	if c.Begun != nil {
		c.Warnings = v.warnOfRollback(&start, history)
	}
	if skipped != "" {
		c.Warnings = append(c.Warnings, skipped)
	}
	return c, err
}

// goalOf returns the revision to which a rollback without a goal leads. With its data, a service goes back only to the
// time before that deploy: the data of the last good revision is older than the operator may expect (I11).
func (v *View) goalOf(last *core.Rollout) int {
	if v.RestoresData {
		return last.From
	}
	return cmp.Or(undo.Goal(last), last.From)
}

// isStillFailing reports whether a deploy is undone, but has left the service with a revision that was never good.
func (v *View) isStillFailing(last *core.Rollout, expected int) bool {
	return last.From == expected && v.goalOf(last) != last.From
}

// isCramped reports whether a rollback works only if it replaces the instances one by one. It needs two to go on
// serving meanwhile.
func (v *View) isCramped(to, count int) bool {
	canRoll := count > 1 && !v.spec(to).EveryNode
	return canRoll && v.LacksRoom != nil && v.LacksRoom(to, count)
}

func (v *View) warnOfRollback(start *Start, history []core.Rollout) (warnings []string) {
	name := v.Service.Name
	if doubt := doubtAbout(history, start.To); doubt != "" {
		warnings = append(warnings, name+": "+doubt)
	}
	if start.OneByOne {
		warnings = append(warnings, name+": there is no room for both revisions, so the instances are replaced one by "+
			"one, and both serve meanwhile")
	}
	if v.Scaling != nil || v.Ensemble != nil || v.spec(start.To).EveryNode {
		return warnings // their count is not the operator's choice
	}

	var left core.Rollout
	for i := range history {
		if r := &history[i]; r.From == start.To && !r.SwitchedAt.IsZero() && r.Number > left.Number {
			left = *r
		}
	}
	if left.FromCount > start.Count {
		warnings = append(warnings, fmt.Sprintf("%s: revision %d had %s, but a rollback keeps the count of %d; "+
			"for the former one: instar service scale %[1]s %[5]d",
			name, start.To, english.Count(left.FromCount, "instance"), start.Count, left.FromCount))
	}
	return warnings
}

// doubtAbout says why a revision is a poor goal for a rollback; empty: the stored rollouts have no reason.
func doubtAbout(history []core.Rollout, revision int) string {
	var last core.Rollout
	for i := range history {
		if r := &history[i]; r.To == revision && r.Number > last.Number {
			last = *r
		}
	}

	switch {
	case last.Number == 0:
	case !HasServed(history, revision):
		return fmt.Sprintf("revision %d has never served; details: instar rollout show %s", revision, last.ID())
	case last.Failure != nil && last.AbortAsked == "" && !last.Phase.Good():
		return fmt.Sprintf("revision %d has failed before; details: instar rollout show %s", revision, last.ID())
	}
	return ""
}

// HasServed reports whether a revision has had the traffic, according to the stored rollouts.
func HasServed(history []core.Rollout, revision int) bool {
	return slices.ContainsFunc(history, func(r core.Rollout) bool {
		return r.From == revision || r.To == revision && !r.SwitchedAt.IsZero()
	})
}

// expectedRevision returns the revision that serves when the rollout in progress has ended, or that serves now if there
// is none.
func (v *View) expectedRevision() int {
	if r := v.currentRollout(); r != nil {
		return r.LeadsTo()
	}
	return v.Service.Active
}

// newestDeploy returns the newest rollout that an apply began, or nil.
func newestDeploy(history []core.Rollout) (last *core.Rollout) {
	for i := range history {
		if r := &history[i]; r.Kind != core.RolloutRollback && (last == nil || r.Number > last.Number) {
			last = r
		}
	}
	return last
}

// undoneNote says that the newest deploy has no effect any more, which revision serves, and how to return to another
// one.
func undoneNote(name string, last *core.Rollout, active int) string {
	how := "has been undone already"
	if last.Phase == core.RolloutFailed {
		how = "failed and changed nothing"
	}
	now := "no revision serves"
	if active != 0 {
		now = fmt.Sprintf("revision %d serves; for another one: instar rollback %s -to N", active, name)
	}
	return fmt.Sprintf("the newest deploy, to revision %d, %s; %s", last.To, how, now)
}
