package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/keep"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// Volumes configures the volumes of services on this node.
type Volumes struct {
	Dir      string   // has a directory for each volume: SERVICE/NAME/NUMBER; empty: this node can have none
	Allow    []string // directories of the node that services may use, and "engine:NAME" or "engine:*"
	Unpacker Unpacker
	Copier   Copier   // nil: there are no other nodes
	Replicas Replicas // nil, too
	// Reserved has sources that only the listed services may use. A name can end with *.
	Reserved map[string][]string
	DataDir  string // of instard, which services must not use; empty: only Dir
	Fstab    string // the file with the mount points of the machine; empty: none
	Freezes  string // the directory for the leases of frozen instances
}

// Unpacker writes the snapshots of volumes that are in a restored snapshot of the cluster into the node's directory of
// volumes.
type Unpacker interface {
	IsUnpacking(service, name string) bool
	AwaitVolumes(ctx context.Context, service, name string) error
}

// prepareVolumes returns the volumes for an instance, and creates the directories that instar manages. A task runs at
// the same time as the service's instances, so it gets only the volumes that several instances may use.
func (a *Agent) prepareVolumes(
	ctx context.Context, view *state.View, inst *core.Instance, declared []core.VolumeSpec,
) ([]sdk.Volume, error) {
	var out []sdk.Volume
	for i := range declared {
		v := &declared[i]
		if inst.RunsBeside() && v.IsExclusive() {
			continue
		}
		managed := v.Source == ""
		if move, _ := state.VolumeMoveOf(view, inst.Service); inst.Waits && managed && move.To == a.cfg.Node &&
			move.Has(v.ID(inst.Service)) && move.IsSwitching() {
			continue // the instance waits for the move, and asks again before it starts
		}
		source, err := a.findSource(ctx, view, v.Owner(inst.Service), v)
		if err != nil {
			return nil, fmt.Errorf("volume %s: %w", v.Name, err)
		}
		out = append(out, sdk.Volume{
			Path: v.Path, Source: source, ReadOnly: v.ReadOnly, Own: managed && !v.Shared, Managed: managed,
		})
	}
	return out, nil
}

func (a *Agent) findSource(ctx context.Context, view *state.View, service string, v *core.VolumeSpec) (string, error) {
	if v.Source != "" {
		return a.useSource(ctx, view, service, v)
	}
	vol, there := state.Volumes.Get(view, core.VolumeID(service, v.Name))
	switch {
	case vol.RenamedTo != "":
		return "", sdk.NotFound(
			"it was renamed, and its data is in %s. Declare that one, or rename it back: instar volume rename %s %s",
			vol.RenamedTo, vol.RenamedTo, vol.ID())
	case !there || !vol.Exists():
		return "", sdk.Unavailable(0, "it is not in the store yet")
	case vol.Node != a.cfg.Node:
		return "", sdk.Unavailable(0, "it is on node %s", vol.Node)
	case a.cfg.Volumes.Dir == "":
		return "", sdk.Unsupported("this node keeps none")
	}
	root := volumedir.Dir(a.cfg.Volumes.Dir)
	dir := root.Volume(service, v.Name, vol.Number)
	if err := root.Prepare(service, v.Name); err != nil {
		return "", err
	}
	if restore, there := state.VolumeRestores.Get(view, service); there && !restore.State.Over() &&
		slices.Contains(restore.Volumes, v.Name) {
		// the restore creates the directory, and the instance waits for it
		parent, err := filepath.EvalSymlinks(filepath.Dir(dir))
		return filepath.Join(parent, filepath.Base(dir)), err
	}
	if err := a.checkVolumeData(ctx, view, &vol); err != nil {
		return "", err
	}
	_, hasCopies := state.ReplicatedOf(view, service)
	if err := a.createVolume(ctx, dir, v.Shared, hasCopies); err != nil {
		return "", err
	}
	if err := root.MarkCreated(&vol); err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(dir)
}

// createVolume creates the directory of a volume, unless it exists.
func (a *Agent) createVolume(ctx context.Context, dir string, shared, hasCopies bool) error {
	a.createSync.Lock()
	defer a.createSync.Unlock()
	mode := os.FileMode(0o700)
	if shared {
		mode = 0o777 | os.ModeSticky // the instances run as different users
	}
	switch err := os.Mkdir(dir, mode); {
	case errors.Is(err, fs.ErrExist):
		return nil
	case err != nil:
		return err
	}
	if hasCopies {
		_ = volumedir.Dir(a.cfg.Volumes.Dir).MakeSubvolume(ctx, dir) // else rsync copies it
	}
	return errors.Join(os.Chmod(dir, mode), durable.SyncDir(filepath.Dir(dir))) // the mode is independent of the umask
}

// removeVolumes deletes the directories of removed volumes. It compares numbers, which only increase. So it never
// deletes a volume that was created later, even if the store was restored from a snapshot. It also updates the markers
// of the volumes, and moves the directories of renamed ones.
func (a *Agent) removeVolumes() {
	a.volumeSync.Lock()
	defer a.volumeSync.Unlock()
	root, view := volumedir.Dir(a.cfg.Volumes.Dir), a.view()
	if root == "" {
		return
	}

	a.moveVolumes(view)
	a.forgetSources(view)
	for id, vol := range state.Volumes.All(view) {
		if err := root.UpdateMarkers(&vol); err != nil {
			a.log.Warn("cannot record which volumes exist", "volume", id, "error", err)
		}
	}

	claimed := state.ClaimedDirectories(view, a.cfg.Node)
	for _, v := range root.AllVolumes() {
		facts, _ := state.VolumeToKeep(view, v.ID())
		if claimed[v] || !keep.IsRemoved(v.Number, facts) {
			continue
		}
		if err := root.DeleteVolume(v); err != nil {
			a.log.Warn("cannot delete the data of a removed volume", "volume", v.ID(), "error", err)
			continue
		}
		a.log.Info("deleted the data of a removed volume", "volume", v.ID())
	}
}

// moveVolumes moves the directories of renamed volumes.
func (a *Agent) moveVolumes(view *state.View) {
	if err := a.arriveVolumes(view, ""); err != nil {
		a.log.Warn("cannot take over the data of a move", "error", err)
	}
	for id, vol := range state.Volumes.All(view) {
		if !vol.Exists() || vol.Node != a.cfg.Node {
			continue
		}
		if err := volumedir.Dir(a.cfg.Volumes.Dir).Move(&vol); err != nil {
			a.log.Warn("cannot move the data of a renamed volume", "volume", id, "error", err)
		}
	}
}

// arriveVolumes gives the data that moves have brought to this node its name, also if the volume was renamed or removed
// since. only limits that to one volume; empty: all.
func (a *Agent) arriveVolumes(view *state.View, only string) (err error) {
	for id, vol := range state.Volumes.All(view) {
		if vol.Node == a.cfg.Node && (only == "" || only == id || only == vol.RenamedTo) {
			err = errors.Join(err, volumedir.Dir(a.cfg.Volumes.Dir).Arrive(&vol))
		}
	}
	return err
}

// moveVolume moves the directory of a volume, if it was renamed or has come from another node.
func (a *Agent) moveVolume(view *state.View, vol *core.Volume) error {
	if vol.Former == nil && vol.Arrives == "" {
		return nil
	}
	a.volumeSync.Lock()
	defer a.volumeSync.Unlock()
	if err := a.arriveVolumes(view, vol.ID()); err != nil {
		return err
	}
	return volumedir.Dir(a.cfg.Volumes.Dir).Move(vol)
}
