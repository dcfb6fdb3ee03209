package volumes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/keep"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// Prepare returns the volumes for an instance, and creates the directories that instar manages. A task runs at
// the same time as the service's instances, so it gets only the volumes that several instances may use.
func (n *Node) Prepare(
	ctx context.Context, view *state.View, inst *core.Instance, declared []core.VolumeSpec,
) ([]sdk.Volume, error) {
	var out []sdk.Volume
	for i := range declared {
		v := &declared[i]
		if inst.RunsBeside() && v.IsExclusive() {
			continue
		}
		// After an automatic rollback, the old revision must not get the original, which lacks the newest writes.
		if vol, isReplaced := state.SuccessorOf(view, inst.Service, v); isReplaced {
			v = &core.VolumeSpec{Name: vol.Name, From: vol.Service, Path: v.Path, ReadOnly: v.ReadOnly, Shared: v.Shared}
		}
		managed := v.Source == ""
		if move, _ := state.VolumeMoveOf(view, inst.Service); inst.Waits && managed && move.To == n.Name &&
			move.Has(v.ID(inst.Service)) && move.IsSwitching() {
			continue // the instance waits for the move, and asks again before it starts
		}
		if managed && !inst.Waits {
			if err := n.checkNewest(ctx, v.Owner(inst.Service)); err != nil {
				return nil, sdk.Unavailable(0, "%w", err)
			}
		}
		source, err := n.findSource(ctx, view, v.Owner(inst.Service), v)
		if err != nil {
			return nil, fmt.Errorf("volume %s: %w", v.Name, err)
		}
		out = append(out, sdk.Volume{
			Path: v.Path, Source: source, ReadOnly: v.ReadOnly, Own: managed && !v.Shared, Managed: managed,
		})
	}
	return out, nil
}

func (n *Node) findSource(ctx context.Context, view *state.View, service string, v *core.VolumeSpec) (string, error) {
	if v.Source != "" {
		return n.useSource(ctx, view, service, v)
	}
	vol, there := state.Volumes.Get(view, core.VolumeID(service, v.Name))
	switch {
	case vol.RenamedTo != "":
		return "", sdk.NotFound(
			"it was renamed, and its data is in %s. Declare that one, or rename it back: instar volume rename %s %s",
			vol.RenamedTo, vol.RenamedTo, vol.ID())
	case !there || !vol.Exists():
		return "", sdk.Unavailable(0, "it is not in the store yet")
	case vol.Node != n.Name:
		return "", sdk.Unavailable(0, "it is on node %s", vol.Node)
	case n.Dir == "":
		return "", sdk.Unsupported("this node keeps none")
	}
	root := volumedir.Dir(n.Dir)
	dir := root.Volume(service, v.Name, vol.Number)
	if err := root.Prepare(service, v.Name); err != nil {
		return "", err
	}
	restore, _ := state.VolumeRestores.Get(view, service)
	if restore.IsActive() && restore.Has(v.Name) || n.awaitsOriginal(&vol) {
		// the restore or CopyOriginal creates the directory, and the instance waits for it
		parent, err := filepath.EvalSymlinks(filepath.Dir(dir))
		return filepath.Join(parent, filepath.Base(dir)), err
	}
	if err := n.checkVolumeData(ctx, view, &vol); err != nil {
		return "", err
	}
	_, hasCopies := state.ReplicatedOf(view, service)
	if err := n.createVolume(ctx, dir, v.Shared, hasCopies); err != nil {
		return "", err
	}
	if err := root.MarkCreated(&vol); err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(dir)
}

// createVolume creates the directory of a volume, unless it exists.
func (n *Node) createVolume(ctx context.Context, dir string, shared, hasCopies bool) error {
	n.createSync.Lock()
	defer n.createSync.Unlock()
	mode := volumedir.FirstMode(shared)
	switch err := os.Mkdir(dir, mode); {
	case errors.Is(err, fs.ErrExist):
		return nil
	case err != nil:
		return err
	}
	if hasCopies {
		_ = volumedir.Dir(n.Dir).MakeSubvolume(ctx, dir) // else rsync copies it
	}
	return errors.Join(os.Chmod(dir, mode), durable.SyncDir(filepath.Dir(dir))) // the mode is independent of the umask
}

// removeVolumes deletes the directories of removed volumes. It compares numbers, which only increase. So it never
// deletes a volume that was created later, even if the store was restored from a snapshot. It also updates the markers
// of the volumes, and moves the directories of renamed ones.
func (n *Node) removeVolumes() {
	n.volumeSync.Lock()
	defer n.volumeSync.Unlock()
	root, view := volumedir.Dir(n.Dir), n.View()
	if root == "" {
		return
	}

	n.moveVolumes(view)
	n.forgetSources(view)
	for id, vol := range state.Volumes.All(view) {
		if err := root.UpdateMarkers(&vol); err != nil {
			n.Logger.Warn("cannot record which volumes exist", "volume", id, "error", err)
		}
	}

	claimed := state.ClaimedDirectories(view, n.Name)
	for _, v := range root.AllVolumes() {
		facts, _ := state.VolumeToKeep(view, v.ID())
		if claimed[v] || !keep.IsRemoved(v.Number, facts) {
			continue
		}
		if err := root.DeleteVolume(v); err != nil {
			n.Logger.Warn("cannot delete the data of a removed volume", "volume", v.ID(), "error", err)
			continue
		}
		n.Logger.Info("deleted the data of a removed volume", "volume", v.ID())
	}
}

// moveVolumes moves the directories of renamed volumes.
func (n *Node) moveVolumes(view *state.View) {
	if err := n.arriveVolumes(view, ""); err != nil {
		n.Logger.Warn("cannot take over the data of a move", "error", err)
	}
	for id, vol := range state.Volumes.All(view) {
		if !vol.Exists() || vol.Node != n.Name {
			continue
		}
		if err := volumedir.Dir(n.Dir).Move(&vol); err != nil {
			n.Logger.Warn("cannot move the data of a renamed volume", "volume", id, "error", err)
		}
	}
}

// arriveVolumes gives the data that moves have brought to this node its name, also if the volume was renamed or removed
// since. only limits that to one volume; empty: all.
func (n *Node) arriveVolumes(view *state.View, only string) (err error) {
	for id, vol := range state.Volumes.All(view) {
		if vol.Node == n.Name && (only == "" || only == id || only == vol.RenamedTo) {
			err = errors.Join(err, volumedir.Dir(n.Dir).Arrive(&vol))
		}
	}
	return err
}

// moveVolume moves the directory of a volume, if it was renamed or has come from another node.
func (n *Node) moveVolume(view *state.View, vol *core.Volume) error {
	if vol.Former == nil && vol.Arrives == "" {
		return nil
	}
	n.volumeSync.Lock()
	defer n.volumeSync.Unlock()
	if err := n.arriveVolumes(view, vol.ID()); err != nil {
		return err
	}
	return volumedir.Dir(n.Dir).Move(vol)
}

// AdoptVolumes gives the data that moves and failovers have brought to this node its final name.
func (n *Node) AdoptVolumes() error {
	n.volumeSync.Lock()
	defer n.volumeSync.Unlock()
	return n.arriveVolumes(n.View(), "")
}

// MakeSubvolumes prepares the volumes with copies for `btrfs send`, before an instance starts. A directory that is in
// use cannot be replaced. If that fails, or on other file systems, rsync copies them.
func (n *Node) MakeSubvolumes(ctx context.Context, service string, declared []core.VolumeSpec, isUnused func() bool) {
	dir := volumedir.Dir(n.Dir)
	for _, v := range declared {
		if v.Copies < 2 || !v.IsExclusive() || !isUnused() {
			continue
		}
		vol, _ := state.Volumes.Get(n.View(), v.ID(service))
		if err := dir.MakeSubvolume(ctx, dir.Volume(vol.Service, vol.Name, vol.Number)); err != nil {
			n.Logger.Warn("cannot turn a volume into a subvolume of btrfs", "volume", vol.ID(), "error", err)
		}
	}
}
