package planning

import (
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// needsTurn reports whether the newest rollout is a release in order that has started no task and no instance yet.
func needsTurn(v *rollout.View) bool {
	own := v.Rollout
	if own == nil || own.Kind != core.RolloutDeploy || own.Phase != core.RolloutProvisioning {
		return false
	}
	if spec := v.Specs[own.To]; spec == nil || !spec.InOrder {
		return false
	}

	hasTask := slices.ContainsFunc(v.Runs, func(run core.TaskRun) bool { return run.Rollout == own.ID() })
	return !hasTask && !slices.ContainsFunc(v.Instances, func(inst rollout.Instance) bool {
		return inst.Revision == own.To && !inst.Created.Before(own.Started)
	})
}

// turnInChange is readTurn for the transaction of a change, which may still begin the rollouts of the dependencies.
func turnInChange(v *rollout.View) rollout.Turn {
	if !needsTurn(v) {
		return rollout.Turn{}
	}
	return rollout.Turn{Awaits: v.Specs[v.Rollout.To].DependsOn}
}

// readTurn lets a release wait until its dependencies serve, and those with a rollout have switched. That includes the
// dependencies of one that does not change.
func readTurn(r state.Reader, v *rollout.View) (turn rollout.Turn) {
	if !needsTurn(v) {
		return turn
	}

	own := v.Rollout
	dependencies := allDependencies(r, v.Specs[own.To])
	for _, name := range dependencies {
		svc, _ := state.Services.Get(r, name)
		theirs, exists := state.Rollouts.Get(r, core.RolloutID(name, svc.Rollouts))
		isTogether := own.Environment != nil && theirs.Environment != nil && own.Environment.ID() == theirs.Environment.ID()
		switch {
		case !exists || isTogether || name == own.Service:
		case hasFailedSince(&theirs, own.Started):
			turn.Failure = fmt.Sprintf("not started: it depends on service %s, whose rollout %s has failed", name, theirs.ID())
		case state.CanDoWithout(r, dependencies, name, nil) && isMemberAway(r, name):
		case theirs.Phase < core.RolloutBaking || theirs.Phase == core.RolloutRollingBack:
			turn.Awaits = append(turn.Awaits, fmt.Sprintf("service %s, which is released first", name))
		}
	}

	if turn.Awaits == nil {
		turn.Awaits = missingDependencies(r, v.Specs[own.To], own.Environment)
	}
	return turn
}

// isMemberAway reports whether a member of an ensemble cannot be released until a node takes it.
func isMemberAway(r state.Reader, service string) bool {
	m := state.MembershipOf(r, service)
	return m != nil && !m.Ready && state.WhyClosed(r, m.Node) != ""
}

// allDependencies returns the services on which a spec depends, also through others.
func allDependencies(r state.Reader, spec *core.Spec) []string {
	all := slices.Clone(spec.DependsOn)
	for i := 0; i < len(all); i++ {
		svc, _ := state.Services.Get(r, all[i])
		rev, _ := state.Revisions.Get(r, core.RevisionID(all[i], svc.Revision))
		for _, next := range rev.Spec.DependsOn {
			if !slices.Contains(all, next) {
				all = append(all, next)
			}
		}
	}
	return all
}

func hasFailedSince(r *core.Rollout, since time.Time) bool {
	return slices.ContainsFunc(r.History, func(e core.PhaseEntry) bool {
		return (e.Phase == core.RolloutFailed || e.Phase == core.RolloutRollingBack) && !e.At.Before(since)
	})
}
