package volumes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// checkVolumeData returns an error if the data of a volume is lost: its directory is missing, and the volume is not
// new. A database would start with an empty directory, and accept writes as if nothing had happened.
func (n *Node) checkVolumeData(ctx context.Context, view *state.View, vol *core.Volume) error {
	dir := volumedir.Dir(n.Dir)
	path := dir.Volume(vol.Service, vol.Name, vol.Number)
	if err := n.moveVolume(view, vol); err != nil {
		return sdk.NotFound("%w", err)
	}
	// Another instance may create the directory meanwhile, and then its marker. So they are read in the reverse order.
	wasCreated := dir.WasCreated(vol)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if n.awaitsOriginal(vol) {
		return sdk.NotFound("it has not adopted %s yet; its first instance does that", vol.Adopts.Source)
	}
	if !wasCreated && volumedir.BeginsEmpty(vol) && !n.isOlderThanCopy(view, vol) {
		if older, err := n.isOlderThanNode(ctx, view, vol); err != nil || !older {
			return err
		}
	}
	return sdk.NotFound("its data is missing: node %s has no directory %s. %s", n.Name, path, remedyForLoss(view, vol))
}

// findMissingVolumes returns the volumes whose directories have vanished under running instances. A database can go on
// with its open files and look healthy, but its writes reach no copy and no backup.
func (n *Node) findMissingVolumes(ctx context.Context) []core.VolumeProblem {
	root, view := volumedir.Dir(n.Dir), n.View()
	var used []core.Volume
	n.runningVolumes(view, func(service string, v *core.VolumeSpec) {
		vol, _ := state.Volumes.Get(view, v.ID(service))
		restore, _ := state.VolumeRestores.Get(view, vol.Service)
		if v.Source == "" && vol.Node == n.Name && !restore.IsActive() {
			used = append(used, vol)
		}
	})
	if len(used) == 0 {
		return nil
	}

	// A disk that hangs must not keep the daemon from ending.
	found := make(chan []core.VolumeProblem, 1)
	go func() {
		var problems []core.VolumeProblem
		for _, vol := range used {
			path := root.Volume(vol.Service, vol.Name, vol.Number)
			if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) && root.WasCreated(&vol) {
				problems = append(problems, core.VolumeProblem{Volume: vol.ID(), Message: fmt.Sprintf(
					"its directory %s has vanished, so no copy or backup gets what its instance writes. %s",
					path, remedyForLoss(view, &vol))})
			}
		}
		found <- problems
	}()
	select {
	case problems := <-found:
		return problems
	case <-ctx.Done():
		return nil
	}
}

// isOlderThanCopy reports whether a volume has a whole copy although this node has created none of that copy's volumes.
// Then the machine has gone back to a time before the service. One missing volume proves nothing, because a holder adds
// new volumes to its copy by itself.
func (n *Node) isOlderThanCopy(view *state.View, vol *core.Volume) bool {
	wasCreated := func(v core.VolumeName) bool {
		return volumedir.Dir(n.Dir).WasCreated(&core.Volume{Service: v.Service, Name: v.Name, Number: v.Number})
	}
	name := core.VolumeName{Service: vol.Service, Name: vol.Name, Number: vol.Number}

	g, _ := state.ReplicatedOf(view, vol.Service)
	return slices.ContainsFunc(g.Replicas(view), func(replica core.VolumeReplica) bool {
		isCopied := replica.State != core.ReplicaEmpty && slices.Contains(replica.Volumes, name)
		return isCopied && !slices.ContainsFunc(replica.Volumes, wasCreated)
	})
}

// checkNewest returns an error if the volumes of a service are older than one of their copies.
func (n *Node) checkNewest(ctx context.Context, service string) error {
	if n.Replicas == nil {
		return nil
	}
	return n.Replicas.CheckNewest(ctx, service)
}

func remedyForLoss(view *state.View, vol *core.Volume) string {
	if e := state.EnsembleOf(view, vol.Service); e != nil {
		return fmt.Sprintf("Mount its disk. If other members have the data, start it empty: `instar service scale %s 0 "+
			"-wait`, `instar volume remove %s`, `instar service scale %[1]s 1`. Otherwise restore all of %[3]s",
			vol.Service, vol.ID(), e.Name)
	}

	data := state.DataOf(view, vol.Service, nil, time.Time{}).Of(vol.Name)
	remedy := "Mount its disk, or copy the data there"
	if advice := data.Advice(); advice != "" {
		remedy = "Mount its disk. Otherwise, " + advice
	}

	g, hasCopies := state.ReplicatedOf(view, vol.Service)
	isUsableCopy := func(p core.DataPlace) bool { return p.Kind == core.DataCopy && p.Trouble == "" }
	switch {
	case slices.ContainsFunc(data.Places, isUsableCopy):
		return fmt.Sprintf("Mount its disk, or start from a copy with `instar volume failover %s`, "+
			"which works once the copies are %s behind", vol.Service, g.MaxLoss)
	case hasCopies && g.HasWholeCopy(view): // an empty directory would empty the copies, too
		return remedy + ". A copy is on a node that does not answer"
	}
	return remedy + ". To start without data, create the directory"
}

// isOlderThanNode reports whether a volume was created before this node joined, or before the cluster was restored.
// Then another machine with the same name may have had it.
func (n *Node) isOlderThanNode(ctx context.Context, view *state.View, vol *core.Volume) (bool, error) {
	member, _ := state.Members.Get(view, n.Name)
	if vol.Created.Before(member.Joined) && !core.IsFuture(member.Joined, time.Now()) {
		return true, nil
	}

	// The dates may be those of a wrong clock, so the log decides.
	began := state.Nodes.Created(view, n.Name)
	for id, lineage := range state.Lineages.All(view) {
		if lineage.Snapshot != "" {
			began = max(began, state.Lineages.Seq(view, id))
		}
	}
	if began == 0 {
		return false, nil
	}

	was, err := state.Volumes.At(ctx, n.State, vol.ID(), began)
	if core.CodeOf(err) == core.CodeCorrupt { // a hole in the history must not prevent new volumes
		return state.Volumes.Created(view, vol.ID()) <= began, nil
	}
	if err != nil && !core.IsNotFound(err) {
		return false, sdk.Unavailable(0, "read the past of volume %s: %w", vol.ID(), err)
	}
	return was.Exists() && was.Created.Equal(vol.Created), nil
}

// checkVolumeSnapshotData returns an error if a snapshot would be empty because data is lost. It would replace good
// snapshots. The snapshot before a restore may be empty.
func (n *Node) checkVolumeSnapshotData(ctx context.Context, s *core.VolumeSnapshot) error {
	if err := n.checkNewest(ctx, s.Service); err != nil {
		return err
	}

	view := n.View()
	for _, v := range s.Volumes {
		vol, _ := state.Volumes.Get(view, core.VolumeID(s.Service, v.Name))
		err := n.moveVolume(view, &vol)
		if err == nil && !s.PrecedesRestore() {
			err = n.checkVolumeData(ctx, view, &vol)
		}
		if err != nil {
			return fmt.Errorf("volume %s: %w", v.Name, err)
		}
	}
	return nil
}

// reportLostSnapshots reports the saved snapshots of volumes whose data is not on this node, for example after a
// restore of the cluster. It withdraws a report when the data is back.
func (n *Node) reportLostSnapshots(ctx context.Context) {
	dir, view := volumedir.Dir(n.Dir), n.View()
	if dir == "" {
		return
	}
	for id, s := range state.VolumeSnapshots.By(view, state.ByNode, n.Name) {
		if s.State != core.VolumeSaved {
			continue
		}
		lost := !n.Unpacker.IsUnpacking(s.Service, s.Name) && dir.CheckSnapshot(s.Service, s.Name) != nil
		if lost == (state.WithLoss(view, s).State == core.VolumeLost) {
			continue
		}
		_, err := n.State.Update(ctx, n.reportMeta(), func(tx *state.Tx) error {
			switch status := core.VolumeStatusID(n.Name, s.Service, s.Name); {
			case state.VolumeSnapshots.Seq(tx, id) != state.VolumeSnapshots.Seq(view, id):
			case lost:
				state.VolumeStatuses.Put(tx, status, core.VolumeStatus{
					Format: core.Format, Node: n.Name, Service: s.Service, Job: s.Name, State: core.VolumeLost,
					Failure: "its data is not on node " + n.Name + " any more", At: time.Now().UTC().Round(0),
				})
			default:
				state.VolumeStatuses.Delete(tx, status)
			}
			return nil
		})
		if err != nil {
			n.Logger.Debug("cannot report whether a snapshot of volumes has its data", "snapshot", id, "error", err)
			return
		}
	}
}
