package state

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// VolumeUsers returns the ids of the instances that may use a volume: those whose revision declares it, until they are
// gone or their node was removed from the cluster.
func VolumeUsers(r Reader, vol *core.Volume) []string {
	var ids []string
	for id, inst := range Instances.By(r, ByService, vol.Service) {
		status, _ := InstanceStatuses.Get(r, id)
		rev, _ := Revisions.Get(r, core.RevisionID(inst.Service, inst.Revision))
		member, _ := Members.Get(r, inst.Node)
		if status.Phase != core.InstanceGone && member.State != core.MemberRemoved && declares(&rev.Spec, vol.Name) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// VolumeView combines a volume with the instances that use it, and the reason if it is unavailable.
func VolumeView(r Reader, vol core.Volume) core.VolumeView {
	view := core.VolumeView{Volume: vol, Instances: VolumeUsers(r, &vol)}
	svc, _ := Services.Get(r, vol.Service)
	rev, _ := Revisions.Get(r, core.RevisionID(vol.Service, svc.Revision))
	view.Declared = declares(&rev.Spec, vol.Name)
	view.SnapshotBy, view.LastSnapshot = describeSnapshots(r, &vol)
	if move, _ := VolumeMoveOf(r, vol.Service); move.Has(vol.Name) && !move.Created.Before(vol.Created) {
		view.Move = &move
	}
	status, reported := NodeStatuses.Get(r, vol.Node)
	member, joined := Members.Get(r, vol.Node)
	switch {
	case joined && member.State == core.MemberRemoved:
		view.Trouble = "node " + vol.Node + " was removed from the cluster, and the data with it"
	case reported && status.State != core.NodeReady:
		view.Trouble = "node " + vol.Node + " is " + status.Text()
	}
	return view
}

// VolumesBusy names the snapshot, restore or move that must end before an instance of a service starts; empty: none.
func VolumesBusy(r Reader, service string) string {
	for _, s := range VolumeSnapshots.By(r, ByService, service) {
		if !s.State.Over() && !s.Live {
			return "snapshot " + s.ID() + " is taken on node " + s.Node
		}
	}
	if restore, there := VolumeRestores.Get(r, service); there && !restore.State.Over() {
		return "its data is back from snapshot " + VolumeSnapshotName(&restore) + " on node " + restore.Node
	}
	if move, _ := VolumeMoves.Get(r, service); move.IsSwitching() {
		return "its data has moved to node " + move.To
	}
	return ""
}

// VolumeSnapshotName is the id of the snapshot that a restore uses.
func VolumeSnapshotName(r *core.VolumeRestore) string {
	return core.VolumeSnapshotID(r.Service, r.Snapshot)
}

// VolumesAtRest reports whether no instance uses the volumes of a service. An instance on a node that does not answer
// may use them.
func VolumesAtRest(r Reader, service string) bool {
	for _, inst := range Instances.By(r, ByService, service) {
		if mayRun(r, &inst) {
			return false
		}
	}
	return true
}

func mayRun(r Reader, inst *core.Instance) bool {
	status, _ := InstanceStatuses.Get(r, inst.ID)
	return !inst.Waits && status.Phase != core.InstanceGone && !IsRemoved(r, inst.Node)
}

func declares(s *core.Spec, volume string) bool {
	for i := range s.Volumes {
		if s.Volumes[i].Name == volume {
			return true
		}
	}
	return false
}

// WithLoss returns a snapshot of volumes, with the state VolumeLost and the reason if its saved data is gone.
func WithLoss(r Reader, s core.VolumeSnapshot) core.VolumeSnapshot {
	status, _ := VolumeStatuses.Get(r, core.VolumeStatusID(s.Node, s.Service, s.Name))
	switch {
	case s.State != core.VolumeSaved:
	case IsRemoved(r, s.Node), Nodes.Seq(r, s.Node) == 0 && !IsFrozen(r): // a restored node describes itself first
		s.State, s.Failure = core.VolumeLost, "it was on node "+s.Node+", which was removed from the cluster"
	case status.State == core.VolumeLost:
		s.State, s.Failure = core.VolumeLost, status.Failure
	}
	return s
}

// NewestVolumeSnapshot returns the saved snapshot of a service's volumes that a backup needs: the newest one. The
// snapshot before a restore has data that an operator has rejected, so it counts only if there is no other.
func NewestVolumeSnapshot(r Reader, service string) (newest core.VolumeSnapshot, there bool) {
	for _, s := range VolumeSnapshots.By(r, ByService, service) {
		isBetter := !s.Taken.Before(newest.Taken)
		if there && s.PrecedesRestore() != newest.PrecedesRestore() {
			isBetter = newest.PrecedesRestore()
		}
		if isBetter && WithLoss(r, s).State == core.VolumeSaved {
			newest, there = s, true
		}
	}
	return newest, there
}

// IsSharedVolume reports whether several instances may use a volume at the same time.
func IsSharedVolume(r Reader, vol *core.Volume) bool {
	svc, _ := Services.Get(r, vol.Service)
	rev, _ := Revisions.Get(r, core.RevisionID(vol.Service, svc.Active))
	return slices.ContainsFunc(rev.Spec.Volumes, func(v core.VolumeSpec) bool { return v.Name == vol.Name && v.Shared })
}

// DeclaredSources returns the volumes with a source that a service declares in the revisions that run or may start: the
// active one, the desired one, the warm one, and the one to which its rollout may roll back.
func DeclaredSources(r Reader, service string) (sources []core.VolumeSpec) {
	svc, _ := Services.Get(r, service)
	revisions := []int{svc.Active, svc.Revision, svc.Previous}
	if newest, there := Rollouts.Get(r, core.RolloutID(service, svc.Rollouts)); there && !newest.Phase.Done() {
		revisions = append(revisions, newest.From, newest.To)
	}
	for _, number := range slices.Compact(revisions) {
		rev, _ := Revisions.Get(r, core.RevisionID(service, number))
		for _, v := range rev.Spec.Volumes {
			if v.Source != "" && !slices.Contains(sources, v) {
				sources = append(sources, v)
			}
		}
	}
	return sources
}

// InterruptedAt returns the node with the data of a service if its drain stops the service; empty: there is none.
func InterruptedAt(r Reader, service string) string {
	for _, vol := range Volumes.By(r, ByService, service) {
		member, _ := Members.Get(r, vol.Node)
		if vol.Exists() && member.Drain != nil && member.Drain.Interrupt && VolumeView(r, vol).Declared {
			return vol.Node
		}
	}
	return ""
}
