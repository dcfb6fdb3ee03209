package volumes

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/jobs"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// removeRetry is the pause after a failed attempt to delete a snapshot.
const removeRetry = 10 * time.Second

// volumeStep does the work for one state of a snapshot or restore. Each step can be repeated. It returns the report,
// without the fields that identify it.
type volumeStep func(ctx context.Context) (core.VolumeStatus, error)

// syncVolumeJobs starts the requested steps of snapshots, restores and moves of this node's volumes.
func (n *Node) syncVolumeJobs(ctx context.Context) {
	dir, view := volumedir.Dir(n.Dir), n.View()
	if dir == "" {
		return
	}

	n.runner.CancelObsolete()
	for _, s := range state.VolumeSnapshots.By(view, state.ByNode, n.Name) {
		n.startStep(ctx, s.Service, s.Name, s.State, func(view *state.View) volumeStep {
			current, _ := state.VolumeSnapshots.Get(view, s.ID())
			return n.volumeSnapshotStep(dir, &current)
		})
	}
	for _, r := range state.VolumeRestores.By(view, state.ByNode, n.Name) {
		n.startStep(ctx, r.Service, r.Name, r.State, func(view *state.View) volumeStep {
			current, _ := state.VolumeRestores.Get(view, r.Service)
			return n.restoreStep(dir, &current)
		})
	}
	n.Go(func() { n.clearRestores(ctx, dir) })
	if n.Copier == nil {
		return
	}
	n.syncMoves(ctx, view, dir)
	n.Go(func() { n.deleteTransfers(ctx, dir) })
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

// startStep starts the current step of a snapshot, restore or move, unless it is running or done. find returns the work
// that a view asks of this node; nil: none.
func (n *Node) startStep(
	ctx context.Context, service, name string, wanted core.VolumeState, find func(*state.View) volumeStep,
) {
	if find(n.View()) == nil {
		return
	}

	id := core.VolumeStatusID(n.Name, service, name)
	isWanted := func(r state.Reader) bool { return wantsVolumeJob(r, id, service, name, wanted) }
	n.runner.Start(ctx, id, isWanted, func(ctx context.Context, view *state.View) jobs.Report {
		do := find(view)
		if do == nil {
			return nil
		}

		status, err := do(ctx)
		status.Format, status.Node, status.Service, status.Job = core.Format, n.Name, service, name
		if err != nil && ctx.Err() == nil {
			n.Logger.Warn("a step of a volume's snapshot, restore or move has failed", "service", service, "job", name,
				"step", wanted, "error", err)
			status.State, status.Failure = core.VolumeFailed, err.Error()
		}

		if err != nil && wanted == core.VolumeRemoving { // not reported, so it starts again
			_ = retry.Pause(ctx, removeRetry) // the only error is that of ctx
			return nil
		}
		return func(tx *state.Tx) {
			status.At = time.Now().UTC().Round(0)
			state.VolumeStatuses.Put(tx, id, status)
		}
	})
}

func (n *Node) runsVolumeJob(service, name string) bool {
	return n.runner.IsRunning(core.VolumeStatusID(n.Name, service, name))
}

// wantsVolumeJob reports whether a step is still requested and has no reported result.
func wantsVolumeJob(r state.Reader, id, service, name string, wanted core.VolumeState) bool {
	if status, reported := state.VolumeStatuses.Get(r, id); reported && isReported(wanted, &status) {
		return false
	}
	snapshot, _ := state.VolumeSnapshots.Get(r, core.VolumeSnapshotID(service, name))
	restore, _ := state.VolumeRestores.Get(r, service)
	move, _ := state.VolumeMoves.Get(r, service)
	return snapshot.State == wanted || restore.Name == name && restore.State == wanted ||
		move.Name == name && move.State == wanted
}
