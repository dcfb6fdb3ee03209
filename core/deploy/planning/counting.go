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

func readCounting(r state.Reader, v *rollout.View) rollout.Counting {
	counting := rollout.Counting{
		IsComplete: state.HasLevel(r, core.LevelLasting), HasOutcomes: state.HasLevel(r, core.LevelOutcomes),
	}
	if v.Rollout == nil || !v.Rollout.CountsAnswers() {
		return counting
	}

	counting.Obstacle = func(goal int, now time.Time) *undo.Obstacle { return findObstacle(r, v.Rollout, goal, now) }

	// The services of an environment roll back together, so the data of each one counts.
	services := []string{v.Service.Name}
	if e := v.Rollout.Environment; e != nil {
		services = append(services, EnvironmentRollouts(r)[e.ID()]...)
	}
	for _, service := range services {
		counting.DataRisk = describeDataRisk(r, service)
		if counting.DataRisk != "" {
			break
		}
	}
	return counting
}

// describeDataRisk says how the newest rollout of a service may have changed data in a way that the old revision does
// not understand; empty: it has not.
func describeDataRisk(r state.Reader, service string) string {
	svc, _ := state.Services.Get(r, service)
	own, _ := state.Rollouts.Get(r, core.RolloutID(service, svc.Rollouts))
	revision, _ := state.Revisions.Get(r, core.RevisionID(service, own.To))
	for _, volume := range revision.Spec.Volumes {
		if !volume.ReadOnly {
			return "the release writes to volume " + volume.ID(service)
		}
	}

	// instar cannot tell a migration from another task of a rollout. In a compose project, the migration often belongs
	// to a service on which this one depends, and which the same apply has released.
	for _, name := range slices.Concat([]string{service}, allDependencies(r, &revision.Spec)) {
		for _, run := range state.TaskRuns.By(r, state.ByService, name) {
			isOfRelease := run.Rollout != "" && run.When != core.TaskOnRollback && !run.Created.Before(own.Started)
			if isOfRelease || run.Rollout == own.ID() {
				return fmt.Sprintf("task %s of %s may have migrated data", run.Task, name)
			}
		}
	}
	return ""
}

// DiffErrorLimit returns the line of a plan for a `max_error_rate = 0` that is added or removed. That value is a
// setting of the service, and no part of its revisions: see core.Declared.IgnoreErrors.
func DiffErrorLimit(r state.Reader, d *core.Declared) []core.Diff {
	const path = "rollout.max_error_rate"
	svc, _ := state.Services.Get(r, d.Name)
	switch {
	case d.IgnoreErrors == svc.IgnoreErrors:
		return nil
	case d.IgnoreErrors:
		return []core.Diff{{Path: path, New: "0"}}
	}
	return []core.Diff{{Path: path, Old: "0"}}
}

// KeepErrorLimit gives a declaration that instar has made from a revision the setting that its service has.
func KeepErrorLimit(r state.Reader, d *core.Declared) {
	if svc, exists := state.Services.Get(r, d.Name); exists {
		d.IgnoreErrors = svc.IgnoreErrors
	}
}
