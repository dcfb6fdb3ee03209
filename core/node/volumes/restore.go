package volumes

import (
	"context"
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/volumecopy"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

func (n *Node) restoreStep(dir volumedir.Dir, r *core.VolumeRestore) volumeStep {
	switch {
	case r.State == core.VolumeWaiting:
		return func(ctx context.Context) (core.VolumeStatus, error) { return n.prepareRestore(ctx, dir, r) }
	case r.State != core.VolumeRestoring, r.AwaitsFetch():
		return nil
	}

	return func(ctx context.Context) (status core.VolumeStatus, err error) {
		defer n.removeVolumes() // a copy of an environment may be removed meanwhile
		status.State = core.VolumeRestored
		if !r.Renames {
			return status, dir.Restore(ctx, volumedir.Local(r), n.volumeNumbers(r))
		}

		status.Volumes, err = n.switchOf(dir, r).Run()
		return status, err
	}
}

// prepareRestore does what can fail for lack of room, while the service runs.
func (n *Node) prepareRestore(
	ctx context.Context, dir volumedir.Dir, r *core.VolumeRestore,
) (status core.VolumeStatus, err error) {
	if err := n.Unpacker.AwaitVolumes(ctx, r.SnapshotService(), r.Snapshot); err != nil {
		return status, err
	}
	if err := n.Instances.CheckUnknownWriters(ctx, r.Service, r.Volumes...); err != nil {
		return status, err
	}
	if r.From != "" {
		if err := n.fetchSnapshot(ctx, dir, r); err != nil {
			return status, err
		}
	}
	n.removeVolumes() // the data of a move gets its name first, or it would never get it

	status.State = core.VolumeReady
	if r.Renames || r.AwaitsFetch() { // no step of a snapshot checks the data that is replaced
		if err := n.checkReplacedData(r); err != nil {
			return status, err
		}
	}

	switch change := n.switchOf(dir, r); {
	case r.AwaitsFetch():
		return status, nil
	case r.Renames && change.IsPossible():
		status.UsesUp, err = change.Prepare(ctx, mayUseUp(n.View(), r))
		return status, err
	}
	status.CannotRename = r.Renames
	return status, dir.CheckRestore(volumedir.Local(r), n.volumeNumbers(r))
}

// checkReplacedData returns an error if the data of the service is not in the directories that a restore replaces.
func (n *Node) checkReplacedData(r *core.VolumeRestore) error {
	view := n.View()
	for _, name := range r.Volumes {
		vol, _ := state.Volumes.Get(view, core.VolumeID(r.Service, name))
		if err := n.moveVolume(view, &vol); err != nil {
			return fmt.Errorf("volume %s: %w", name, err)
		}
	}
	return state.CheckMounted(view, r.Service)
}

// mayUseUp reports whether a restore undoes an earlier one as a whole. Its snapshot was the service's data then, and
// may become that again. Any other snapshot must outlast a restore.
func mayUseUp(view *state.View, r *core.VolumeRestore) bool {
	from, _ := state.VolumeSnapshots.Get(view, state.VolumeSnapshotName(r))
	isLocal := r.Fetched == "" && r.From == ""
	return isLocal && from.PrecedesRestore() && len(from.Volumes) == len(r.Volumes)
}

func (n *Node) switchOf(dir volumedir.Dir, r *core.VolumeRestore) volumedir.Switch {
	return volumedir.Switch{Dir: dir, Restore: volumedir.Local(r), Numbers: n.volumeNumbers(r)}
}

// clearRestores deletes what ended restores have prepared.
func (n *Node) clearRestores(ctx context.Context, dir volumedir.Dir) {
	for _, r := range state.VolumeRestores.By(n.View(), state.ByNode, n.Name) {
		if !r.Renames || !r.State.Over() || n.runsVolumeJob(r.Service, r.Name) {
			continue
		}
		if err := n.switchOf(dir, &r).Clear(ctx); err != nil {
			n.Logger.Warn("cannot delete what a restore has prepared", "service", r.Service, "error", err)
		}
	}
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
