package planning

import (
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/decide/undo"
	"github.com/instarhq/instar/core/state"
)

// AddGoals adds the specs of the revisions to which a rollback without a goal can lead.
func AddGoals(r state.Reader, v *rollout.View, history []core.Rollout) {
	for i := range history {
		AddSpec(r, v, history[i].From)
		AddSpec(r, v, history[i].LastGood)
	}
}

// findObstacle returns what would refuse a rollback from the new revision of a rollout, so that no warning advises a
// command that fails; nil: nothing. Policies about changes are not asked, because they depend on the caller.
func findObstacle(r state.Reader, current *core.Rollout, goal int, now time.Time) *undo.Obstacle {
	service := current.Service
	left, _ := state.Revisions.Get(r, core.RevisionID(service, current.To))
	wanted, _ := state.Revisions.Get(r, core.RevisionID(service, goal))
	for _, v := range wanted.Spec.Volumes {
		if vol, isReplaced := state.SuccessorOf(r, service, &v); isReplaced && !slices.Contains(left.Spec.Volumes, v) {
			return &undo.Obstacle{Reason: fmt.Sprintf(
				"volume %s has adopted %s, so apply its version with adopt in place of source", vol.ID(), v.Source)}
		}
	}

	back := core.Rollout{Service: service, From: current.To, To: goal}
	verdict, isForbidden := evaluator.EvaluateRollout(r, &back, true, now)
	if !isForbidden {
		return nil
	}
	return &undo.Obstacle{
		Reason: verdict.Sentence(),
		Remedy: fmt.Sprintf("instar policy except %s %s -for 24h -reason rollback", verdict.Policy, service),
	}
}

// IsNeededForRollback reports whether one of the candidates is broken, and the revision to which it can return calls a
// service.
func IsNeededForRollback(r state.Reader, service string, candidates []string) bool {
	return slices.ContainsFunc(candidates, func(name string) bool {
		svc, _ := state.Services.Get(r, name)
		newest, _ := state.Rollouts.Get(r, core.RolloutID(name, svc.Rollouts))
		goal, _ := state.Revisions.Get(r, core.RevisionID(name, undo.Goal(&newest)))
		isCalled := slices.ContainsFunc(goal.Spec.Calls, func(c core.Call) bool { return c.Service == service })
		return isCalled && newest.Result() == core.ResultBroken
	})
}

// WarnOfTakenBack warns of a change that releases again what has failed, or what an operator has taken back. That is a
// whole revision, or its artifact, which a moved tag can bring back with any other change.
func WarnOfTakenBack(r state.Reader, sp *core.ServicePlan, next *core.Spec) []string {
	svc, _ := state.Services.Get(r, sp.Service)
	if sp.To == svc.Active {
		return nil
	}

	digestOf := func(revision int) core.Digest {
		rev, _ := state.Revisions.Get(r, core.RevisionID(sp.Service, revision))
		return rev.Spec.Artifact.Digest
	}
	isNewArtifact := next.Artifact.Digest != "" && next.Artifact.Digest != digestOf(svc.Active)

	last := lastRolloutOf(r, sp.Service, func(revision int) bool { return revision == sp.To })
	what := fmt.Sprintf("revision %d", sp.To)
	if last == nil && isNewArtifact {
		last = lastRolloutOf(r, sp.Service, func(revision int) bool { return digestOf(revision) == next.Artifact.Digest })
		what = "the artifact " + next.Artifact.Source
	}
	if last == nil || last.how == "" {
		return nil
	}
	return []string{fmt.Sprintf("%s %s at %s; details: instar rollout show %s",
		what, last.how, last.PhaseAt.UTC().Format("2006-01-02 15:04 MST"), last.ID())}
}

// experience is the newest rollout that tells something about a revision.
type experience struct {
	core.Rollout
	how string // what went wrong; empty: nothing
}

// lastRolloutOf returns the newest rollout that has released one of some revisions, or has rolled it back; nil: none.
func lastRolloutOf(r state.Reader, service string, matches func(revision int) bool) (last *experience) {
	for _, one := range state.Rollouts.By(r, state.ByService, service) {
		if last != nil && last.Number > one.Number {
			continue
		}

		switch {
		case matches(one.To) && one.HasMetOutage():
			last = &experience{one, "was taken back during an outage"}
		case matches(one.To) && one.Result().IsFailure() && one.AbortAsked == "":
			last = &experience{one, "has failed"}
		case matches(one.To) && one.Result().IsFailure():
			last = &experience{one, "was taken back"}
		case matches(one.To) && one.IsFailing():
			last = &experience{one, "has failed most of its requests"}
		case matches(one.To):
			last = &experience{Rollout: one}
		case matches(one.From) && one.Kind == core.RolloutRollback:
			last = &experience{one, "was taken back"}
		}
	}
	return last
}
