package volumes

import (
	"cmp"
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// acceptReady continues a snapshot whose node has room for it. If the node cannot freeze the instance, the instance is
// replaced instead. Nothing has waited for the snapshot so far, so a rollout or a restore may have begun.
func (s *step) acceptReady(v *core.VolumeSnapshot, status *core.VolumeStatus) {
	if status.NotFrozen != "" {
		if state.CurrentRollout(s.tx, s.service) != "" || state.VolumesBusy(s.tx, s.service) != "" {
			s.endVolumeSnapshot(v, core.VolumeFailed, "a rollout or a restore has begun before the data was copied")
			return
		}
		v.Live, v.Frozen, v.NotFrozen = false, false, status.NotFrozen
	}
	v.State = core.VolumeReady
	s.putVolumeSnapshot(v, core.VerbVolumePrepare, "there is room for the snapshot")
}

// acceptCopy records what a node has saved. The data of a frozen instance is from the end of the copy. That time is
// from the node's clock, so it counts only if it is plausible.
func (s *step) acceptCopy(v *core.VolumeSnapshot, status *core.VolumeStatus) {
	v.Volumes, v.Pause = status.Volumes, status.Pause
	if status.Taken.After(v.Taken) && !status.Taken.After(s.now) {
		v.Taken = status.Taken
	}
}

// prepareLive runs the service's tasks before a snapshot, one after the other. Then it requests the copy, while the
// service runs.
func (s *step) prepareLive(v *core.VolumeSnapshot) {
	for _, task := range s.tasksAt(v, core.TaskBeforeSnapshot) {
		run, there := state.TaskRuns.Get(s.tx, core.TaskRunID(s.service, task.Name, v.Name))
		switch {
		case !there:
			s.runTask(v, &task)
			return
		case !run.State.Over():
			return
		case run.State != core.TaskSucceeded:
			s.endVolumeSnapshot(v, core.VolumeFailed, fmt.Sprintf("task %s: %s", task.Name, run.Result().Message))
			return
		}
	}
	v.State, v.Taken = core.VolumeSaving, s.now
	s.putVolumeSnapshot(v, core.VerbVolumeSave, "the data is ready for a copy")
}

// runTasksAfter requests the service's tasks after a snapshot, also after a failed one. It waits until the tasks before
// the snapshot have ended. If none of those has run, it requests none.
func (s *step) runTasksAfter(v *core.VolumeSnapshot) {
	begun := false
	for _, task := range s.tasksAt(v, core.TaskBeforeSnapshot) {
		run, there := state.TaskRuns.Get(s.tx, core.TaskRunID(s.service, task.Name, v.Name))
		if there && !run.State.Over() {
			return
		}
		begun = begun || there
	}
	if begun {
		for _, task := range s.tasksAt(v, core.TaskAfterSnapshot) {
			s.runTask(v, &task)
		}
	}
	v.Released = true
	state.VolumeSnapshots.Put(s.tx, v.ID(), *v)
}

// tasksAt returns the tasks for a moment. They are those of the revision that wrote the data.
func (s *step) tasksAt(v *core.VolumeSnapshot, when core.TaskMoment) (tasks []core.TaskSpec) {
	rev, _ := state.Revisions.Get(s.tx, core.RevisionID(s.service, v.Revision))
	for i := range rev.Spec.Tasks {
		if rev.Spec.Tasks[i].When == when {
			tasks = append(tasks, rev.Spec.Tasks[i])
		}
	}
	return tasks
}

// runTask requests a run of a task for a snapshot. The run has the snapshot's name, so it exists only once.
func (s *step) runTask(v *core.VolumeSnapshot, task *core.TaskSpec) {
	run := core.TaskRun{
		Format: core.Format, Service: s.service, Task: task.Name, Run: v.Name, Revision: v.Revision, When: task.When,
		By:    cmp.Or(v.By, loop.Principal),
		State: core.TaskWaiting, Created: s.now,
	}
	run.Declare(task)
	state.TaskRuns.Put(s.tx, run.ID(), run)
	s.tx.Describe(core.VerbTaskRun, task.When.Text()+" "+v.ID())
}

// isDisturbed reports whether the prepared instance has ended, or another instance has started, during the copy.
func (s *step) isDisturbed(v *core.VolumeSnapshot) bool {
	if v.Frozen && len(s.tasksAt(v, core.TaskBeforeSnapshot)) == 0 && state.HasSharedVolume(s.tx, v) {
		return false // instances and tasks may come and go: the node has frozen those that ran
	}
	running := false
	for id, inst := range state.Instances.By(s.tx, state.ByService, s.service) {
		status, _ := state.InstanceStatuses.Get(s.tx, id)
		// Its date alone may be that of a wrong clock.
		hasChanged := state.Instances.Seq(s.tx, id) > state.VolumeSnapshots.Seq(s.tx, v.ID())
		if hasChanged && !inst.Waits && inst.Begun().After(v.Taken) {
			return true
		}
		running = running || !inst.Waits && status.Phase == core.InstanceRunning
	}
	return !running
}
