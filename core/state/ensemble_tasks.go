package state

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// A task with on belongs to its ensemble. Each run is stored under the member that has it, and the object with the
// schedule and the counts under the first member.

// EnsembleOfTask returns the ensemble for which a task runs once; nil: it is an ordinary task. name is that of the
// ensemble, or of a member.
func EnsembleOfTask(r Reader, name, task string) *core.EnsembleSpec {
	spec := ServingSpec(r, ServicesNamed(r, name)[0])
	if !slices.ContainsFunc(spec.Tasks, func(t core.TaskSpec) bool { return t.Name == task && t.On != "" }) {
		return nil
	}
	return spec.Ensemble
}

// TaskOwner returns the name by which commands know a task: that of its ensemble, or else of its service.
func TaskOwner(r Reader, name, task string) string {
	if e := EnsembleOfTask(r, name, task); e != nil {
		return e.Name
	}
	return name
}

// TaskHome returns the service under which the object of a task is stored.
func TaskHome(r Reader, name, task string) string {
	if e := EnsembleOfTask(r, name, task); e != nil {
		return core.EnsembleMemberName(e.Name, 1)
	}
	return name
}

// RunsOfTask returns the runs of a task in a service, or in all members of an ensemble, oldest first.
func RunsOfTask(r Reader, name, task string) []core.TaskRun {
	all := RunsInOrder(r, ServicesNamed(r, name)...)
	return slices.DeleteFunc(all, func(run core.TaskRun) bool { return run.Task != task })
}

// CheckTaskName refuses the name of an ensemble for a task that each member runs.
func CheckTaskName(r Reader, name, task string) error {
	if EnsembleOfTask(r, name, task) != nil {
		return nil
	}
	return CheckNotEnsemble(r, name)
}
