package state

import (
	"cmp"
	"path"
	"slices"
	"strconv"

	"github.com/instarhq/instar/core"
)

// VolumeUsers returns the ids of the DataUsers of a volume, sorted.
func VolumeUsers(r Reader, vol *core.Volume) (ids []string) {
	for _, user := range DataUsers(r, vol.Service, OnlyVolume(vol.Name)) {
		ids = append(ids, user.ID)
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
	view.Directory = vol.Source
	if node, _ := Nodes.Get(r, vol.Node); vol.Source == "" && node.VolumeDir != "" {
		view.Directory = path.Join(node.VolumeDir, vol.Service, vol.Name, strconv.Itoa(vol.Number))
	}
	view.SharedWith = Borrowers(r, vol.Service, OnlyVolume(vol.Name))
	view.SnapshotBy, view.LastSnapshot = describeSnapshots(r, &vol)
	if move, _ := VolumeMoveOf(r, vol.Service); isMoveOf(r, &move, &vol) {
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

// VolumesBusy names the job or the session that must end before an instance of a service starts; empty: none.
func VolumesBusy(r Reader, service string) string {
	return cmp.Or(sessionBusy(r, service), VolumeJobsBusy(r, service))
}

// VolumeJobsBusy is VolumesBusy for snapshots, restores and moves.
func VolumeJobsBusy(r Reader, service string) string {
	return cmp.Or(busyWith(r, service, AnyVolume), SharedVolumesBusy(r, service, DeclaredVolumes(r, service)))
}

// SharedVolumesBusy is VolumesBusy for the shared ones of some volumes of a service. Its tasks have only those.
func SharedVolumesBusy(r Reader, service string, volumes []core.VolumeSpec) (busy string) {
	for _, v := range volumes {
		if busy == "" && v.IsManagedShared() {
			busy = busyWith(r, v.Owner(service), OnlyVolume(v.Name))
		}
	}
	return busy
}

func busyWith(r Reader, owner string, selects func(volume string) bool) string {
	isSelected := func(c core.VolumeCopy) bool { return selects(c.Name) }
	for _, s := range VolumeSnapshots.By(r, ByService, owner) {
		if !s.State.Over() && !s.Live && slices.ContainsFunc(s.Volumes, isSelected) {
			return "snapshot " + s.ID() + " is taken on node " + s.Node
		}
	}
	if restore, _ := VolumeRestores.Get(r, owner); restore.IsActive() && slices.ContainsFunc(restore.Volumes, selects) {
		return "its data is back from snapshot " + VolumeSnapshotName(&restore) + " on node " + restore.Node
	}
	move, _ := VolumeMoveOf(r, owner)
	// A silent node starts nothing anyway, and its instances must stay if it returns in time.
	if move.IsSwitching() || move.State == core.VolumeFencing && move.Failover.Silent.IsZero() {
		if move.To == "" {
			return "its data has failed over"
		}
		return "its data has moved to node " + move.To
	}
	if RevertOf(r, owner) != nil {
		return "an operator has chosen between its volumes and their newer copy"
	}
	return ""
}

// HasVolumeJob reports whether a snapshot, a restore or a move of a service's volumes is in progress.
func HasVolumeJob(r Reader, service string) bool {
	for _, s := range VolumeSnapshots.By(r, ByService, service) {
		if !s.State.Over() {
			return true
		}
	}
	restore, _ := VolumeRestores.Get(r, service)
	move, _ := VolumeMoveOf(r, service)
	return restore.IsActive() || move.IsActive()
}

// VolumeSnapshotName is the id of the snapshot that a restore uses.
func VolumeSnapshotName(r *core.VolumeRestore) string {
	return core.VolumeSnapshotID(r.SnapshotService(), r.Snapshot)
}

// VolumesAtRest reports whether no instance uses the volumes of a service. An instance on a node that does not answer
// may use them.
func VolumesAtRest(r Reader, service string) bool {
	return len(Started(DataUsers(r, service, AnyVolume))) == 0
}

// declares reports whether a spec has a volume of its own with a name.
func declares(s *core.Spec, volume string) bool {
	v, has := s.Volume(volume)
	return has && v.From == ""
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

// NewestVolumeSnapshot returns the saved snapshot of a service's volumes that a backup needs: the newest one. It is
// never data that was set aside, or that a restore has replaced.
func NewestVolumeSnapshot(r Reader, service string) (core.VolumeSnapshot, bool) {
	return NewestSnapshotWith(r, service)
}

// NewestSnapshotWith is NewestVolumeSnapshot among the snapshots that have all of some volumes.
func NewestSnapshotWith(r Reader, service string, volumes ...string) (newest core.VolumeSnapshot, there bool) {
	for _, s := range SnapshotsInOrder(r, service) {
		lacksOne := slices.ContainsFunc(volumes, func(name string) bool { return !s.Has(name) })
		if lacksOne || isRejected(r, &s) {
			continue
		}
		if WithLoss(r, s).State == core.VolumeSaved {
			newest, there = s, true
		}
	}
	return newest, there
}

// isRejected reports whether the service went on with other data than that of a snapshot. One from before the latest
// restore may have the damage that the restore has removed.
func isRejected(r Reader, s *core.VolumeSnapshot) bool {
	if s.IsSetAside() {
		return true
	}

	restore, _ := VolumeRestores.Get(r, s.Service)
	if restore.State != core.VolumeRestored || VolumeSnapshotName(&restore) == s.ID() {
		return false
	}

	isEarlier := s.Created.Before(restore.Created)
	if undo := VolumeSnapshots.Created(r, core.VolumeSnapshotID(s.Service, restore.Saved)); undo != 0 {
		isEarlier = VolumeSnapshots.Created(r, s.ID()) < undo // the restore began with that snapshot
	}
	isEarlier = isEarlier && VolumeSnapshots.Created(r, s.ID()) <= VolumeRestores.Seq(r, s.Service)
	return isEarlier && slices.ContainsFunc(restore.Volumes, s.Has)
}

// IsSharedVolume reports whether several instances may use a volume at the same time.
func IsSharedVolume(r Reader, vol *core.Volume) bool {
	isShared := func(v core.VolumeSpec) bool { return v.ID(vol.Service) == vol.ID() && v.Shared }
	return slices.ContainsFunc(DeclaredVolumes(r, vol.Service), isShared) ||
		len(Borrowers(r, vol.Service, OnlyVolume(vol.Name))) > 0
}

// DeclaredSources returns those of DeclaredVolumes that have a source.
func DeclaredSources(r Reader, service string) []core.VolumeSpec {
	return slices.DeleteFunc(DeclaredVolumes(r, service), func(v core.VolumeSpec) bool { return v.Source == "" })
}

// DesiredVolumes returns the existing volumes that tie the desired revision of a service to their node.
func DesiredVolumes(r Reader, service string) (volumes []core.Volume) {
	svc, _ := Services.Get(r, service)
	rev, _ := Revisions.Get(r, core.RevisionID(service, svc.Revision))
	for _, v := range rev.Spec.Volumes {
		if vol, _ := Volumes.Get(r, v.ID(service)); vol.Exists() && v.StaysOnNode() {
			volumes = append(volumes, vol)
		}
	}
	return volumes
}

// InterruptedAt returns the node with the data of a service if its drain stops the service; empty: there is none.
func InterruptedAt(r Reader, service string) string {
	for _, vol := range DesiredVolumes(r, service) {
		member, _ := Members.Get(r, vol.Node)
		if member.Drain == nil {
			continue
		}

		move, _ := VolumeMoveOf(r, service)
		staysInPlace := EnsembleOf(r, service) != nil && !move.IsActive()
		if member.Drain.Interrupt || staysInPlace {
			return vol.Node
		}
	}
	return ""
}

// BadDiskOf returns the disk of a node that fails, and has one of some volumes or its copy; nil: there is none.
func BadDiskOf(r Reader, node string, volumes ...core.VolumeName) *core.BadDisk {
	described, _ := Nodes.Get(r, node)
	for _, disk := range described.BadDisks {
		if slices.ContainsFunc(volumes, func(v core.VolumeName) bool { return slices.Contains(disk.Volumes, v.ID()) }) {
			return &disk
		}
	}
	return nil
}

// HasDetour reports whether one of two members reaches the other only through a third, or only with small packets.
func HasDetour(r Reader, a, b string) bool {
	reports := func(from, to string) bool {
		node, _ := Nodes.Get(r, from)
		_, has := node.Detours[to]
		return has
	}
	return reports(a, b) || reports(b, a)
}

// WhyUnavailable says why a node cannot take part in a job; empty: it can. A node that is unreachable counts only if
// least is NodeUnreachable, and not NodeDown.
func WhyUnavailable(r Reader, node string, least core.NodeState) string {
	status, _ := NodeStatuses.Get(r, node)
	switch {
	case IsRemoved(r, node) || Nodes.Seq(r, node) == 0:
		return "node " + node + " is not in the cluster any more"
	case status.State == core.NodeDown || status.State == least:
		return "node " + node + " is " + status.Text()
	}
	return ""
}
