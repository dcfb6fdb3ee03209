package volumes

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/volumecopy"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

func (n *Node) restoreStep(dir volumedir.Dir, r *core.VolumeRestore) volumeStep {
	switch r.State {
	case core.VolumeWaiting:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			if err := n.Unpacker.AwaitVolumes(ctx, r.SnapshotService(), r.Snapshot); err != nil {
				return core.VolumeStatus{}, err
			}
			if err := n.Instances.CheckUnknownWriters(ctx, r.Service, r.Volumes...); err != nil {
				return core.VolumeStatus{}, err
			}
			if r.From != "" {
				if err := n.fetchSnapshot(ctx, dir, r); err != nil {
					return core.VolumeStatus{}, err
				}
			}
			n.removeVolumes() // the data of a move gets its name first, or it would never get it
			return core.VolumeStatus{State: core.VolumeReady}, dir.CheckRestore(volumedir.Local(r), n.volumeNumbers(r))
		}
	case core.VolumeRestoring:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			defer n.removeVolumes() // a copy of an environment may be removed meanwhile
			return core.VolumeStatus{State: core.VolumeRestored}, dir.Restore(ctx, volumedir.Local(r), n.volumeNumbers(r))
		}
	}
	return nil
}

// volumeNumbers returns the current number of each volume of a restore.
func (n *Node) volumeNumbers(r *core.VolumeRestore) map[string]int {
	numbers := map[string]int{}
	for _, name := range r.Volumes {
		vol, _ := state.Volumes.Get(n.View(), core.VolumeID(r.Service, name))
		numbers[name] = vol.Number
	}
	return numbers
}

// fetchSnapshot copies the snapshot of a restore from the node that had the volumes before a move.
func (n *Node) fetchSnapshot(ctx context.Context, dir volumedir.Dir, r *core.VolumeRestore) error {
	if err := dir.PrepareFetch(r); err != nil {
		return err
	}
	for _, name := range r.Volumes {
		from := volumecopy.Source{Node: r.From, Service: r.Service, Volume: name, Job: r.Name}
		size, err := n.Copier.Size(ctx, from)
		if err == nil {
			err = dir.CheckRoom(size)
		}
		if err == nil {
			to := dir.InSnapshot(r.Service, volumedir.Local(r).Snapshot, name)
			_, err = n.Copier.Pull(ctx, from, to, volumedir.Mark{}, func(int64) {})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
