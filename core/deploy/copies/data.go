package copies

import (
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// A copy with data restores snapshots of the original into volumes of its own. It only reads the snapshots, and never
// sees the volumes of the original.

// filling is what a copy does to get the data of its original.
type filling struct {
	restores []core.VolumeRestore
	diff     []core.Diff // one for each restore, for the plan
}

// fill writes a restore for each service of the copy that owns volumes, if the caller has asked for data.
func (c *copier) fill(tx *state.Tx, meta core.Meta, now time.Time) (f filling, err error) {
	if !c.asked.WithData {
		return f, nil
	}
	if err := state.CheckLevel(tx, "a copy with data", core.LevelResilience); err != nil {
		return f, err
	}
	for _, original := range slices.Concat(c.from.Services, c.with) {
		names, err := c.volumesToFill(original)
		if err != nil {
			return f, err
		}
		if len(names) == 0 {
			continue
		}
		snapshot, there := state.NewestSnapshotWith(tx, original, names...)
		if !there {
			return f, core.Errorf(core.CodeNotFound, "service %q has no snapshot with all of its volumes", original).
				WithObject(core.KindService, original).WithHint("take one: %s", core.Command("volume snapshot", original))
		}
		restore := core.VolumeRestore{
			Format: core.Format, Service: c.named(original), FromService: original, Snapshot: snapshot.Name, Volumes: names,
			Name: planning.RandomText(), By: meta.Principal, Reason: meta.Reason, State: core.VolumeWaiting, Created: now,
		}
		if err := placeFill(tx, &restore, &snapshot); err != nil {
			return f, err
		}
		line := core.Diff{Path: "data of " + restore.Service, New: fmt.Sprintf("snapshot %s, taken %s ago",
			snapshot.ID(), core.Duration(max(time.Second, now.Sub(snapshot.Taken).Round(time.Second))))}
		if putFill(tx, &restore) {
			line.Old = "its current data, which is deleted"
		}
		f.restores, f.diff = append(f.restores, restore), append(f.diff, line)
	}
	if len(f.restores) == 0 {
		return f, core.Errorf(core.CodeInvalid, "no service of the copy has a volume, so there is no data to copy").
			WithHint("name a database outside the environment with -with SERVICE, or leave out -with-data")
	}
	return f, nil
}

// hasData reports whether an existing copy has got data of its original, or is getting it. Then the same command again
// only extends its time.
func (c *copier) hasData() (has bool) {
	for _, service := range c.was.AllServices() {
		restore, _ := state.VolumeRestores.Get(c.r, service)
		if restore.FromService == "" || restore.Created.Before(c.was.Created) {
			continue
		}
		if restore.State == core.VolumeFailed {
			return false
		}
		has = true
	}
	return has
}

// volumesToFill returns the names of the volumes that a service owns.
func (c *copier) volumesToFill(original string) (names []string, err error) {
	svc, _ := state.Services.Get(c.r, original)
	rev, _ := state.Revisions.Get(c.r, core.RevisionID(original, svc.Active))
	for _, v := range rev.Spec.Volumes {
		if v.Source != "" {
			return nil, core.Errorf(core.CodeUnsupported, "volume %s has the source %s, which instar does not copy",
				v.ID(original), v.Source).WithObject(core.KindService, original).
				WithHint("leave out -with-data, and load the data with a task of the copy")
		}
		if v.From == "" {
			names = append(names, v.Name)
		}
	}
	return names, nil
}

// placeFill chooses the node of a restore: the one that has the copy's volumes, or else those of the original. The
// snapshot may be on a node that these have left.
func placeFill(r state.Reader, restore *core.VolumeRestore, snapshot *core.VolumeSnapshot) error {
	conflict := func(format string, args ...any) *core.Error {
		return core.Errorf(core.CodeConflict, format, args...).WithObject(core.KindService, restore.Service)
	}
	if state.HasVolumeJob(r, restore.Service) {
		return conflict("a snapshot, a restore or a move of the volumes of %s is in progress", restore.Service).
			WithHint("try again afterwards")
	}
	restore.Node = snapshot.Node
	for _, service := range []string{restore.FromService, restore.Service} {
		for _, name := range restore.Volumes {
			if vol, _ := state.Volumes.Get(r, core.VolumeID(service, name)); vol.Exists() {
				restore.Node = vol.Node
			}
		}
	}
	if restore.Node == snapshot.Node {
		return nil
	}
	restore.From = snapshot.Node
	if !state.CanTransfer(r, restore.From) || !state.CanTransfer(r, restore.Node) {
		return conflict("snapshot %s is on node %s, and %s needs it on node %s",
			snapshot.ID(), restore.From, restore.Service, restore.Node).WithHint("both nodes must run, and have rsync")
	}
	return nil
}

// putFill writes a restore with its new volumes, which never start empty. It reports whether it replaces data.
func putFill(tx *state.Tx, restore *core.VolumeRestore) (replaces bool) {
	for _, name := range restore.Volumes {
		vol, _ := state.Volumes.Get(tx, core.VolumeID(restore.Service, name))
		replaces = replaces || vol.Exists()
		if !vol.Exists() {
			vol = core.Volume{
				Format: core.Format, Service: restore.Service, Name: name, Node: restore.Node,
				Number: vol.Removed + 1, Removed: vol.Removed, Created: restore.Created, Restored: true,
			}
		}
		state.Volumes.Put(tx, vol.ID(), vol)
	}
	state.VolumeRestores.Put(tx, restore.Service, *restore)
	return replaces
}
