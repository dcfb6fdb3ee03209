package volumes

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/jobs"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// clearAfterCrash deletes partial snapshots and restores that are not requested any more.
//
// After a crash, the view can be older than the disk. A partial copy is made again, but a prepared restore is not, and
// may be in the middle of its renames. So only the current state decides about that.
func (n *Node) clearAfterCrash(ctx context.Context) {
	if n.Dir == "" {
		return
	}

	type restore struct{ service, name string }
	prepared := map[restore]bool{}
	n.deletePartial(func(service, job string) bool {
		if volumedir.Dir(n.Dir).IsPrepared(service, job) {
			prepared[restore{service, job}] = true
			return true
		}
		return n.isRequested(service, job)
	})
	if len(prepared) == 0 {
		return
	}

	n.Go(func() {
		if jobs.Persist(ctx, n.Current) != nil {
			return
		}
		n.deletePartial(func(service, job string) bool {
			return !prepared[restore{service, job}] || n.isRequested(service, job) || n.runsVolumeJob(service, job)
		})
	})
}

func (n *Node) deletePartial(stays func(service, job string) bool) {
	if err := volumedir.Dir(n.Dir).DeletePartial(stays); err != nil {
		n.Logger.Warn("cannot delete partial snapshots of volumes", "error", err)
	}
}

func (n *Node) isRequested(service, job string) bool {
	view := n.View()
	snapshot, _ := state.VolumeSnapshots.Get(view, core.VolumeSnapshotID(service, job))
	restore, _ := state.VolumeRestores.Get(view, service)
	isRestoring := restore.Name == job && !restore.State.Over()
	return isRestoring || snapshot.State == core.VolumeSaving || n.Unpacker.IsUnpacking(service, job)
}
