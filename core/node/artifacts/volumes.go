package artifacts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// Snapshots of the cluster include the newest snapshot of each service's volumes, as an artifact. The node that has the
// volumes exports it.

// volumesDir is the directory for volumes in a node's data directory.
const volumesDir = "volumes"

func (x *Exchange) volumes() volumedir.Dir {
	return volumedir.Dir(filepath.Join(x.DataDir, volumesDir))
}

// neededVolumes returns the newest snapshot of volumes of each service.
func neededVolumes(r state.Reader) (out []core.SnapshotArtifact) {
	services := map[string]bool{}
	for _, s := range state.VolumeSnapshots.All(r) {
		services[s.Service] = true
	}
	for service := range services {
		if s, there := state.NewestVolumeSnapshot(r, service); there {
			out = append(out, core.SnapshotArtifact{Driver: core.VolumesDriver, Digest: s.Key()})
		}
	}
	return out
}

// UnsavedVolumes implements snapshot.Artifacts. The result is sorted by volume.
func (x *Exchange) UnsavedVolumes() (out []core.MissingArtifact) {
	view := x.State.View()
	reasons := map[string]string{}
	for id, vol := range state.Volumes.All(view) {
		if vol.Exists() {
			reasons[id] = whyUnsaved(view, &vol)
		}
	}
	for name, svc := range state.Services.All(view) { // a shared source is on no particular node, so it has no object
		revision, _ := state.Revisions.Get(view, core.RevisionID(name, svc.Active))
		for _, v := range revision.Spec.Volumes {
			if v.Source != "" && !v.ReadOnly {
				reasons[core.VolumeID(name, v.Name)] = notCopied(v.Source)
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(reasons)) {
		if reasons[id] != "" {
			out = append(out, core.MissingArtifact{
				Driver: core.VolumesDriver, Volume: id, Reason: "volume " + id + " " + reasons[id],
			})
		}
	}
	return out
}

// whyUnsaved returns why the newest snapshot of a service does not have the data of a volume; empty: it has it.
func whyUnsaved(r state.Reader, vol *core.Volume) string {
	s, _ := state.NewestVolumeSnapshot(r, vol.Service)
	isCopy := func(c core.VolumeCopy) bool { return c.Name == vol.Name && (c.Number == vol.Number || vol.Restored) }
	switch {
	case vol.Source != "":
		return notCopied(vol.Source)
	case !state.CanSnapshot(r, vol):
		return "is shared, and instar copies shared volumes only when all nodes are upgraded"
	case !slices.ContainsFunc(s.Volumes, isCopy):
		return "has no snapshot" + sinceRestore(r, vol) + "; take one with `instar volume snapshot " + vol.Service + "`"
	}
	return ""
}

func sinceRestore(r state.Reader, vol *core.Volume) string {
	restore, _ := state.VolumeRestores.Get(r, vol.Service)
	if restore.State != core.VolumeRestored {
		return ""
	}
	return " since its restore"
}

func notCopied(source string) string {
	return "has the source " + source + ", which instar does not copy"
}

// nameVolumes adds the volumes of an artifact to an error of its export.
func (x *Exchange) nameVolumes(key artifactKey, err error) error {
	if err == nil || key.driver != core.VolumesDriver {
		return err
	}
	s, _ := volumeSnapshot(x.State.View(), key)
	ids := make([]string, len(s.Volumes))
	for i, v := range s.Volumes {
		ids[i] = core.VolumeID(s.Service, v.Name)
	}
	return fmt.Errorf("volume %s cannot be read from snapshot %s on node %s: %w",
		strings.Join(ids, ", "), s.Name, s.Node, err)
}

// volumeSnapshot returns the snapshot of volumes that belongs to an artifact.
func volumeSnapshot(r state.Reader, key artifactKey) (core.VolumeSnapshot, bool) {
	for _, s := range state.VolumeSnapshots.All(r) {
		if s.Key() == key.digest {
			return s, true
		}
	}
	return core.VolumeSnapshot{}, false
}

// exportVolumes writes the archive of a snapshot of volumes on this node.
func (x *Exchange) exportVolumes(ctx context.Context, key artifactKey, w io.Writer) error {
	s, there := volumeSnapshot(x.State.View(), key)
	if !there || s.Node != x.Node {
		return sdk.NotFound("this node does not have the snapshot of volumes")
	}
	err := x.volumes().Archive(ctx, s.Service, s.Name, w)
	if core.IsNotFound(err) {
		return sdk.NotFound("%w", err)
	}
	return err
}

// unpackVolumes unpacks an archive of volumes from a restored snapshot, and deletes the archive.
func (x *Exchange) unpackVolumes(ctx context.Context, key artifactKey) error {
	view := x.State.View()
	s, there := volumeSnapshot(view, key)
	if !there && state.IsFrozen(view) {
		return nil // this node may not have the state yet
	}
	if there {
		file, err := x.openKept(key)
		if err != nil {
			return err
		}
		err = x.volumes().Unpack(ctx, s.Service, s.Name, file)
		err = errors.Join(err, file.Close())
		x.recordUnpacking(key, err)
		if err != nil {
			return driverhost.Error(err)
		}
		x.log.Info("data of the restored snapshot is here", "service", s.Service, "snapshot", s.Name,
			"taken", s.Taken.Format(time.RFC3339))
	}
	x.mu.Lock()
	path := x.kept[key]
	delete(x.kept, key)
	x.mu.Unlock()
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// recordUnpacking keeps the result of an attempt for AwaitVolumes.
func (x *Exchange) recordUnpacking(key artifactKey, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.unpackFailures == nil {
		x.unpackFailures = map[artifactKey]error{}
	}
	x.unpackFailures[key] = err
}

// unpackPoll is how often AwaitVolumes checks whether the data is unpacked.
const unpackPoll = 200 * time.Millisecond

// AwaitVolumes waits while a snapshot of volumes from a restored snapshot is being unpacked, which takes minutes for
// much data. It returns the error of the last attempt to unpack it.
func (x *Exchange) AwaitVolumes(ctx context.Context, service, name string) error {
	for x.IsUnpacking(service, name) {
		key := x.keyOfVolumes(service, name)
		x.mu.Lock()
		err := x.unpackFailures[key]
		x.mu.Unlock()
		if err != nil {
			return fmt.Errorf("the snapshot %s of %s cannot be unpacked: %w", name, service, err)
		}
		if err := retry.Pause(ctx, unpackPoll); err != nil {
			return err
		}
	}
	return nil
}

// IsUnpacking reports whether a snapshot of volumes is in a restored snapshot, and is not completely unpacked yet.
func (x *Exchange) IsUnpacking(service, name string) bool {
	return slices.Contains(x.waiting(), x.keyOfVolumes(service, name))
}

func (x *Exchange) keyOfVolumes(service, name string) artifactKey {
	s, _ := state.VolumeSnapshots.Get(x.State.View(), core.VolumeSnapshotID(service, name))
	return artifactKey{core.VolumesDriver, s.Key()}
}
