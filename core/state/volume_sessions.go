package state

import "github.com/instarhq/instar/core"

// VolumeSession returns the session that has all volumes of a service, or is about to get them. An interrupted one
// counts until its node reports its end.
func VolumeSession(r Reader, service string) (core.TaskRun, bool) {
	for id, run := range TaskRuns.By(r, ByService, service) {
		if !run.AllVolumes {
			continue
		}
		if !run.State.Over() {
			return run, true
		}

		for _, inst := range instancesAndTasks(r, service) {
			if inst.Run == id {
				return run, true
			}
		}
	}
	return core.TaskRun{}, false
}

// CheckNoVolumeSession returns an error while a service has a VolumeSession.
func CheckNoVolumeSession(r Reader, service string) error {
	run, isOpen := VolumeSession(r, service)
	if !isOpen {
		return nil
	}
	return core.Errorf(core.CodeConflict, "session %s has the volumes of %s", run.Run, service).
		WithObject(core.KindTaskRun, run.ID()).WithHint("wait for its end, or end it: %s", cancelCommand(&run))
}

// sessionBusy is VolumesBusy for a VolumeSession.
func sessionBusy(r Reader, service string) string {
	run, isOpen := VolumeSession(r, service)
	if !isOpen {
		return ""
	}
	return "the session with its volumes has ended (" + cancelCommand(&run) + ")"
}

func cancelCommand(run *core.TaskRun) string {
	return "instar task cancel " + run.Service + " " + run.Task + " " + run.Run
}
