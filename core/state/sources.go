package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// SourceOf returns the name of the source that declares a service; empty: none does.
func SourceOf(r Reader, service string) string {
	for name, status := range SourceStates.All(r) {
		if slices.Contains(status.Services, service) {
			return name
		}
	}
	return ""
}

// AwaitsPrune reports whether a source or a client no longer declares a service, and deletes it as soon as it can.
func AwaitsPrune(r Reader, service string) bool {
	if svc, _ := Services.Get(r, service); svc.Dropped {
		return true
	}

	for name, status := range SourceStates.All(r) {
		if source, _ := Sources.Get(r, name); source.Spec.Prune && slices.Contains(status.Undeclared, service) {
			return SourceOf(r, service) == ""
		}
	}
	return false
}

// SourceView returns a source with its status.
func SourceView(r Reader, source core.Source) core.SourceView {
	status, _ := SourceStates.Get(r, source.Name)
	v := core.SourceView{
		Source: source, Status: status, State: core.SourcePending, Message: "the leader has not read the branch yet",
	}
	switch {
	case source.Paused != "":
		v.State, v.Message = core.SourcePaused, "paused by "+source.Paused
	case status.Generation != source.Generation:
	case status.Failing != nil:
		v.State, v.Message = core.SourceUnreachable, status.Failing.Error
	case status.Refused != nil:
		v.State, v.Message = core.SourceRefused, fmt.Sprintf("commit %s was refused: %s",
			status.Refused.Commit.Short(), status.Refused.Error)
	case status.Applied != nil:
		v.State, v.Message = CommitOutcome(r, status.Applied)
	}
	if status.Applied != nil {
		v.Differences = differences(r, status.Applied)
	}
	return v
}

// CommitOutcome summarises the rollouts of an applied commit. The message never has output of instances, because forges
// show it.
func CommitOutcome(r Reader, applied *core.AppliedCommit) (_ core.SourceState, message string) {
	var running, superseded, doubtful []string
	for _, id := range applied.Rollouts {
		rollout, exists := Rollouts.Get(r, id)
		switch result := rollout.Result(); {
		case !exists:
		case result == core.ResultPending:
			running = append(running, id)
		case result == core.ResultSuperseded:
			superseded = append(superseded, id)
		case result == core.ResultDoubtful:
			doubtful = append(doubtful, id)
		case result == core.ResultBroken:
			return core.SourceFailed, fmt.Sprintf(
				"rollout %s has failed, and its revision still has the traffic: instar rollout show %[1]s", id)
		case result == core.ResultUndone:
			return core.SourceFailed, fmt.Sprintf("rollout %s has failed; for the cause: instar rollout show %s", id, id)
		}
	}
	switch {
	case len(running) > 0:
		return core.SourceRollingOut, "rolling out " + strings.Join(running, ", ")
	case len(doubtful) > 0:
		return core.SourceApplied, fmt.Sprintf("commit %s is applied, with a warning: instar rollout show %s",
			applied.Commit.Short(), doubtful[0])
	case len(superseded) > 0:
		return core.SourceApplied, "a later change has superseded rollout " + strings.Join(superseded, ", ")
	}
	return core.SourceApplied, fmt.Sprintf("commit %s is applied", applied.Commit.Short())
}
