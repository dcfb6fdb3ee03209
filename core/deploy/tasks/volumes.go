package tasks

import (
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// A run lacks the volumes that only one instance may use (I11). Only a session of a stopped service can get them,
// and a task with on.

// exclusiveVolumes returns the volumes of a run's revision that only one instance may use.
func exclusiveVolumes(r state.Reader, run *core.TaskRun) (volumes []core.VolumeSpec) {
	rev, _ := state.Revisions.Get(r, core.RevisionID(run.Service, run.Revision))
	for _, v := range rev.Spec.Volumes {
		if v.IsExclusive() {
			volumes = append(volumes, v)
		}
	}
	return volumes
}

// findWithWarnings returns a run with a warning for each volume that it lacks.
func findWithWarnings(r state.Reader, id string) (core.TaskRun, error) {
	run, err := state.TaskRuns.Find(r, id)
	if err != nil || run.AllVolumes || run.On != "" {
		return run, err
	}

	for _, v := range exclusiveVolumes(r, &run) {
		run.Warnings = append(run.Warnings, fmt.Sprintf("volume %s is not mounted, because only one instance may use it: "+
			"what the command writes to %q is lost", v.ID(run.Service), v.Path))
	}
	return run, nil
}

// reserveVolumes gives a new session all volumes of its service, if nothing else uses them.
func reserveVolumes(tx *state.Tx, svc *core.Service, run *core.TaskRun) error {
	volumes := exclusiveVolumes(tx, run)
	if len(volumes) == 0 {
		return nil // every session has the others
	}

	if err := state.CheckLevel(tx, "a session with volumes", core.LevelKeeping); err != nil {
		return err
	}
	if err := state.CheckNoVolumeSession(tx, svc.Name); err != nil {
		return err
	}

	refuse := func(why string) *core.Error {
		return core.Errorf(core.CodeConflict, "a session cannot have the volumes of %s: %s", svc.Name, why).
			WithObject(core.KindService, svc.Name)
	}
	for _, v := range volumes {
		if svc.Count > 0 || len(state.DataUsers(tx, svc.Name, state.OnlyVolume(v.Name))) > 0 {
			return refuse("the service is not stopped").WithHint("stop it first: %s", stopCommand(tx, svc.Name))
		}
	}
	if id := state.CurrentRollout(tx, svc.Name); id != "" {
		return refuse("rollout "+id+" is under way").WithHint("follow it with `%s`", core.Command("rollout watch", id))
	}
	if state.HasVolumeJob(tx, svc.Name) {
		return refuse("a snapshot, a restore or a move is under way").WithHint("try again afterwards")
	}

	// This write conflicts with a concurrent one that starts the service, or opens another such session.
	state.Services.Put(tx, svc.Name, *svc)
	run.AllVolumes = true
	return nil
}

func stopCommand(r state.Reader, service string) string {
	command := "instar service scale " + service + " 0 -wait"
	if state.Scalings.Seq(r, service) != 0 {
		command += " -for 1h"
	}
	return command
}
