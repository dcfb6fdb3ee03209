package rollout

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// Start describes a rollout to begin.
type Start struct {
	To      int // the new revision, which View.Specs must have
	Count   int // the service's count from now on
	Kind    core.RolloutKind
	Reason  string
	Request core.RolloutRequest // has the facts of Reason; zero: no logic needs them
	Author  string              // the principal that asked for it
	// Environment is the rollout of an environment to which this one belongs; nil: none.
	Environment *core.EnvironmentRollout
	// OneByOne: there is no room for both revisions, so each old instance ends before its successor starts.
	OneByOne bool
}

// leastOld returns how many instances the old revision needs at least. A canary needs both revisions, also if the
// service is idle.
func leastOld(v *View, start *Start, count int) int {
	if start.Kind != core.RolloutRollback && v.canScaleToZero() && len(v.spec(start.To).Rollout.Canary) > 0 {
		return min(count, 1)
	}
	return 0
}

// Begin starts a rollout. A rollout in progress ends: if it has not switched its revision goes, else its revision is
// the one to replace. If the new revision is the active one already, no rollout begins.
func Begin(v View, start Start, now time.Time) (Change, error) {
	now = now.UTC().Round(0)
	if err := checkNotDeleted(&v); err != nil {
		return Change{}, err
	}
	v.addLink()
	c := Change{Service: v.Service}
	s := &c.Service
	fromCount, others, r := s.Count, []int(nil), v.currentRollout()
	switch {
	case r == nil:
	case r.Phase >= core.RolloutSwitching && start.To == s.Active:
		return Scale(v, start.Count)
	case len(r.Others) > 0 && start.To == s.Active:
		return returnToActive(c, r, &start), nil
	default:
		ended, err := supersede(r, s, start.To, now)
		if err != nil {
			return Change{}, err
		}
		closeEvidence(&v, ended)
		c.Ended = ended
		if r.Phase < core.RolloutSwitching && r.From != 0 {
			fromCount = r.FromCount
		}
		others = r.ServeToo()
		keepWarm(&v, s, r, now)
	}
	s.Count, s.Revision = v.limitCount(start.To, start.Count), start.To
	if start.To == s.Active {
		return c, nil
	}
	s.Rollouts++
	s.Evicted = nil
	start.Request.Action = cmp.Or(start.Request.Action, core.RolloutForOther)
	c.Begun = &core.Rollout{
		Format: core.Format, Service: s.Name, Number: s.Rollouts, Kind: start.Kind,
		From: s.Active, To: start.To, Started: now, Reason: start.Reason, Request: &start.Request, Author: start.Author,
		Deadline: now.Add(progressTimeout(v.spec(start.To))), FromFailed: hasActiveFailed(&v),
	}
	phase := core.RolloutProvisioning
	if s.Active != 0 {
		declared := start.To
		if start.Kind == core.RolloutRollback {
			declared = s.Active // a rollback uses the strategy of the revision that it leaves
		}
		c.Begun.FromCount, c.Begun.Rolling = max(fromCount,
			leastOld(&v, &start, s.Count)), rollingLimits(&v.spec(declared).Rollout)
		if start.OneByOne {
			c.Begun.Rolling = &core.Rolling{MaxUnavailable: "1"}
		}
		c.Begun.Recreate = needsRecreate(&v, s.Active, start.To, declared) && !slices.Contains(others, start.To)
		if c.Begun.Recreate {
			c.Begun.Rolling = nil
		}
		if c.Begun.Rolling != nil || c.Begun.Recreate || len(others) > 0 {
			s.Previous, s.KeepUntil = 0, time.Time{} // max_surge limits all instances, so none may stay warm
		}
		if setOthers(c.Begun, r, others) {
			phase, c.Begun.SwitchedAt, s.Active, s.Backoff = core.RolloutSwitching, now, start.To, nil
		}
	}
	c.Begun.Environment = start.Environment
	if start.Environment != nil {
		if err := checkTogether(c.Begun); err != nil {
			return Change{}, err
		}
	}
	inheritLastGood(&v, c.Begun, cmp.Or(c.Ended, v.Rollout), now)
	c.Begun.Steps = compileSteps(&v, c.Begun)
	enterPhase(c.Begun, phase, start.Reason, now)
	return c, nil
}

// supersede ends rollout r because another one begins, or returns an error if it must not end.
func supersede(r *core.Rollout, s *core.Service, to int, now time.Time) (*core.Rollout, error) {
	switch {
	case r.Phase == core.RolloutRollingBack && !r.Current().Replace && !r.Recreate:
		return nil, core.Errorf(core.CodeConflict, "rollout %s is rolling back to revision %d", r.ID(), r.From).
			WithObject(core.KindRollout, r.ID()).
			WithHint("wait until `%s` says rolled_back, then try again", core.Command("rollout show", r.ID()))
	case r.To == to && r.To != s.Active && r.Phase != core.RolloutRollingBack:
		return nil, core.Errorf(core.CodeConflict, "rollout %s to revision %d is in progress already", r.ID(), to).
			WithObject(core.KindRollout, r.ID()).WithHint("follow it with `%s`", core.Command("rollout watch", r.ID()))
	}
	ended := *r
	note := fmt.Sprintf("superseded by a rollout to revision %d", to)
	if to == s.Active { // no other rollout begins
		note = fmt.Sprintf("revision %d was applied again", to)
	}
	phase := core.RolloutSuperseded
	if r.Phase == core.RolloutRetiring {
		phase = core.RolloutSucceeded
	}
	enterPhase(&ended, phase, note, now)
	return &ended, nil
}

// setOthers stores in a new rollout the revisions that serve beside From, because it supersedes rolling rollout r. It
// reports whether To is one of them. That revision was verified and must not stop serving, so the rollout begins with
// its switch.
func setOthers(begun, r *core.Rollout, others []int) (startsWithSwitch bool) {
	begun.Others = slices.DeleteFunc(slices.Clone(others), func(revision int) bool { return revision == begun.To })
	if len(begun.Others) == len(others) {
		return false
	}
	if begun.Rolling == nil {
		limits := defaultLimits
		if r.Rolling != nil {
			limits = core.Rolling{MaxSurge: r.Rolling.MaxSurge, MaxUnavailable: r.Rolling.MaxUnavailable}
		}
		begun.Rolling = &limits
	}
	return true
}

// returnToActive aborts a rollout before its switch because the active revision was applied again. Other revisions
// serve beside that one, so the rollout must roll back.
func returnToActive(c Change, r *core.Rollout, start *Start) Change {
	ended := *r
	ended.FromCount = start.Count
	if ended.AbortAsked == "" {
		ended.AskAbort(core.RolloutAbort{Cause: core.AbortedByOperator},
			fmt.Sprintf("revision %d was applied again", start.To))
	}
	c.Service.Count, c.Service.Revision = start.Count, start.To
	c.Ended = &ended
	return c
}

// HasFailedBake reports whether the active revision failed in its bake, and still serves because there was none before
// it.
func HasFailedBake(v *View) bool {
	r := v.Rollout
	return r != nil && r.Phase == core.RolloutFailed && !r.SwitchedAt.IsZero() && r.To == v.Service.Active
}

// hasActiveFailed reports whether the active revision has failed in its own rollout. Later rollouts that have not
// replaced it pass that on.
func hasActiveFailed(v *View) bool {
	if r := v.Rollout; r != nil && r.From == v.Service.Active {
		return r.FromFailed && r.LastGood == 0 // otherwise inheritLastGood decides
	}
	return HasFailedBake(v)
}

// RepeatBake begins another bake of a revision that failed in its bake, because it was applied again.
func RepeatBake(v View, count int, reason string, now time.Time) (Change, error) {
	c, err := Scale(v, count)
	if err != nil {
		return Change{}, err
	}
	now = now.UTC().Round(0)
	c.Service.Rollouts++
	c.Begun = &core.Rollout{
		Format: core.Format, Service: c.Service.Name, Number: c.Service.Rollouts, Kind: core.RolloutDeploy,
		To: c.Service.Active, Started: now, Reason: reason, SwitchedAt: now,
		Deadline: now.Add(progressTimeout(v.spec(c.Service.Active))),
	}
	c.Begun.Steps = compileSteps(&v, c.Begun)
	enterPhase(c.Begun, core.RolloutSwitching, "it serves already, and bakes again", now)
	return c, nil
}
