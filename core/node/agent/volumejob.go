package agent

import (
	"context"
	"errors"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// volumeJob is the running step of a snapshot or a restore of volumes on this node.
type volumeJob struct {
	state  core.VolumeState // that the step was started for
	cancel context.CancelCauseFunc
}

// removeRetry is the pause after a failed attempt to delete a snapshot.
const removeRetry = 10 * time.Second

// errObsolete cancels a step that is not requested any more.
var errObsolete = errors.New("the step is not requested any more")

// volumeStep does the work for one state of a snapshot or restore. Each step can be repeated. It returns the report,
// without the fields that identify it.
type volumeStep func(ctx context.Context) (core.VolumeStatus, error)

// syncVolumeJobs starts the requested steps of snapshots, restores and moves of this node's volumes.
func (a *Agent) syncVolumeJobs(ctx context.Context) {
	dir, view := volumedir.Dir(a.cfg.Volumes.Dir), a.view()
	if dir == "" {
		return
	}
	for _, s := range state.VolumeSnapshots.By(view, state.ByNode, a.cfg.Node) {
		a.syncVolumeJob(ctx, view, s.Service, s.Name, s.State, a.volumeSnapshotStep(dir, &s))
	}
	for _, r := range state.VolumeRestores.By(view, state.ByNode, a.cfg.Node) {
		a.syncVolumeJob(ctx, view, r.Service, r.Name, r.State, a.restoreStep(dir, &r))
	}
	if a.cfg.Volumes.Copier == nil {
		return
	}
	a.syncMoves(ctx, view, dir)
	a.group.Go(func() { a.deleteTransfers(ctx, dir) })
}

func (a *Agent) volumeSnapshotStep(dir volumedir.Dir, s *core.VolumeSnapshot) volumeStep {
	switch s.State {
	case core.VolumeWaiting:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			if err := a.checkVolumeSnapshotData(ctx, s); err != nil {
				return core.VolumeStatus{}, err
			}
			var dirs []string
			for _, v := range s.Volumes {
				if err := a.checkUnknownWriters(ctx, s.Service, v.Name); err != nil {
					return core.VolumeStatus{}, err
				}
				dirs = append(dirs, dir.Volume(s.Service, v.Name, v.Number))
			}
			if err := dir.CheckSpace(dirs...); err != nil || !s.Frozen {
				return core.VolumeStatus{State: core.VolumeReady}, err
			}
			return a.prepareFreeze(ctx, s)
		}
	case core.VolumeSaving:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			if s.Frozen && dir.CheckSnapshot(s.Service, s.Name) != nil { // Save only measures a complete one
				return a.saveFrozen(ctx, dir, s)
			}
			copies, err := dir.Save(ctx, s, s.Live)
			return core.VolumeStatus{State: core.VolumeSaved, Volumes: copies}, err
		}
	case core.VolumeAbandoned:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			if err := a.destroyReplaced(ctx, s); err != nil {
				return core.VolumeStatus{}, err
			}
			copies, err := dir.Abandon(ctx, s)
			return core.VolumeStatus{State: core.VolumeSaved, Volumes: copies}, err
		}
	case core.VolumeRemoving:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			if err := a.deleteAbandoned(ctx, dir, s); err != nil {
				return core.VolumeStatus{}, err
			}
			return core.VolumeStatus{State: core.VolumeRemoving}, dir.Remove(s.Service, s.Name)
		}
	}
	return nil
}

func (a *Agent) restoreStep(dir volumedir.Dir, r *core.VolumeRestore) volumeStep {
	switch r.State {
	case core.VolumeWaiting:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			if err := a.cfg.Volumes.Unpacker.AwaitVolumes(ctx, r.SnapshotService(), r.Snapshot); err != nil {
				return core.VolumeStatus{}, err
			}
			if err := a.checkUnknownWriters(ctx, r.Service, r.Volumes...); err != nil {
				return core.VolumeStatus{}, err
			}
			if r.From != "" {
				if err := a.fetchSnapshot(ctx, dir, r); err != nil {
					return core.VolumeStatus{}, err
				}
			}
			a.removeVolumes() // the data of a move gets its name first, or it would never get it
			return core.VolumeStatus{State: core.VolumeReady}, dir.CheckRestore(volumedir.Local(r), a.volumeNumbers(r))
		}
	case core.VolumeRestoring:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			defer a.removeVolumes() // a copy of an environment may be removed meanwhile
			return core.VolumeStatus{State: core.VolumeRestored}, dir.Restore(ctx, volumedir.Local(r), a.volumeNumbers(r))
		}
	}
	return nil
}

// volumeNumbers returns the current number of each volume of a restore.
func (a *Agent) volumeNumbers(r *core.VolumeRestore) map[string]int {
	numbers := map[string]int{}
	for _, name := range r.Volumes {
		vol, _ := state.Volumes.Get(a.view(), core.VolumeID(r.Service, name))
		numbers[name] = vol.Number
	}
	return numbers
}

// isReported reports whether a status is the result of the step for the wanted state.
func isReported(wanted core.VolumeState, status *core.VolumeStatus) bool {
	switch status.State {
	case core.VolumeReady:
		return wanted == core.VolumeWaiting
	case core.VolumeRemoving:
		return true
	}
	return wanted != core.VolumeRemoving // saved, restored or failed
}

// syncVolumeJob starts the current step of a snapshot or restore, unless the step is running or done. It cancels a
// running step that is not requested any more.
func (a *Agent) syncVolumeJob(
	ctx context.Context, view *state.View, service, name string, wanted core.VolumeState, do volumeStep,
) {
	id := core.VolumeStatusID(a.cfg.Node, service, name)
	status, reported := state.VolumeStatuses.Get(view, id)
	a.mu.Lock()
	defer a.mu.Unlock()
	if job := a.volumeJobs[id]; job != nil {
		if job.state != wanted {
			job.cancel(errObsolete)
		}
		return // the end of the running step calls syncVolumeJobs again
	}
	if do == nil || reported && isReported(wanted, &status) {
		return
	}
	work, cancel := context.WithCancelCause(ctx)
	a.volumeJobs[id] = &volumeJob{state: wanted, cancel: cancel}
	a.group.Go(func() {
		a.runVolumeJob(work, id, service, name, wanted, do)
		cancel(nil)
		a.mu.Lock()
		delete(a.volumeJobs, id)
		a.mu.Unlock()
		if ctx.Err() == nil {
			a.syncVolumeJobs(ctx)
		}
	})
}

// runVolumeJob does one step and reports its result. First it waits until the local copy of the store is current: a
// step that was done before a restart of instard must not run again, because an instance may use the data now.
func (a *Agent) runVolumeJob(ctx context.Context, id, service, name string, wanted core.VolumeState, do volumeStep) {
	again := retry.Backoff{First: 200 * time.Millisecond, Most: 10 * time.Second}
	for {
		err := a.awaitCurrentView(ctx)
		if err == nil {
			break
		}
		a.log.Warn("waiting for the current state of the store before a step of a volume's snapshot or restore",
			"service", service, "job", name, "error", err)
		if again.Wait(ctx) != nil {
			return
		}
	}
	if !a.wantsVolumeJob(a.view(), id, service, name, wanted) {
		return
	}
	status, err := do(ctx)
	if ctx.Err() != nil {
		return
	}
	status.Format, status.Node, status.Service, status.Job = core.Format, a.cfg.Node, service, name
	if err != nil {
		a.log.Warn("a step of a volume's snapshot, restore or move has failed", "service", service, "job", name,
			"step", wanted, "error", err)
		status.State, status.Failure = core.VolumeFailed, err.Error()
		if wanted == core.VolumeRemoving { // not reported, but retried by the next syncVolumeJobs
			_ = retry.Pause(ctx, removeRetry) // the only error is that of ctx
			return
		}
	}
	again.Reset()
	for {
		_, err := a.cfg.State.Update(ctx, a.reportMeta(), func(tx *state.Tx) error {
			if a.wantsVolumeJob(tx, id, service, name, wanted) {
				status.At = time.Now().UTC().Round(0)
				state.VolumeStatuses.Put(tx, id, status)
			}
			return nil
		})
		if err == nil || again.Wait(ctx) != nil {
			return
		}
	}
}

// wantsVolumeJob reports whether a step is still requested and has no reported result.
func (a *Agent) wantsVolumeJob(r state.Reader, id, service, name string, wanted core.VolumeState) bool {
	if status, reported := state.VolumeStatuses.Get(r, id); reported && isReported(wanted, &status) {
		return false
	}
	snapshot, _ := state.VolumeSnapshots.Get(r, core.VolumeSnapshotID(service, name))
	restore, _ := state.VolumeRestores.Get(r, service)
	move, _ := state.VolumeMoves.Get(r, service)
	return snapshot.State == wanted || restore.Name == name && restore.State == wanted ||
		move.Name == name && move.State == wanted
}

// deletePartialVolumeSnapshots deletes partial snapshots and restores that remain after a crash and are not requested
// any more.
func (a *Agent) deletePartialVolumeSnapshots() {
	if a.cfg.Volumes.Dir == "" {
		return
	}
	view := a.view()
	err := volumedir.Dir(a.cfg.Volumes.Dir).DeletePartial(func(service, job string) bool {
		snapshot, _ := state.VolumeSnapshots.Get(view, core.VolumeSnapshotID(service, job))
		restore, _ := state.VolumeRestores.Get(view, service)
		isUnpacking := a.cfg.Volumes.Unpacker.IsUnpacking(service, job)
		return isUnpacking || snapshot.State == core.VolumeSaving ||
			restore.Name == job && !restore.State.Over()
	})
	if err != nil {
		a.log.Warn("cannot delete partial snapshots of volumes", "error", err)
	}
}
