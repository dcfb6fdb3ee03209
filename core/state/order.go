package state

import (
	"cmp"
	"slices"

	"github.com/instarhq/instar/core"
)

// SnapshotsInOrder returns the volume snapshots of a service, the oldest first. The log orders them, because their
// dates may be those of a wrong clock.
func SnapshotsInOrder(r Reader, service string) (all []core.VolumeSnapshot) {
	for _, s := range VolumeSnapshots.By(r, ByService, service) {
		all = append(all, s)
	}
	slices.SortStableFunc(all, func(a, b core.VolumeSnapshot) int {
		byLog := cmp.Compare(VolumeSnapshots.Created(r, a.ID()), VolumeSnapshots.Created(r, b.ID()))
		return cmp.Or(byLog, a.Created.Compare(b.Created))
	})
	return all
}

// RunsInOrder is SnapshotsInOrder for the runs of a service's tasks.
func RunsInOrder(r Reader, services ...string) (all []core.TaskRun) {
	for _, service := range services {
		for _, run := range TaskRuns.By(r, ByService, service) {
			all = append(all, run)
		}
	}
	slices.SortStableFunc(all, func(a, b core.TaskRun) int {
		return cmp.Or(cmp.Compare(TaskRuns.Created(r, a.ID()), TaskRuns.Created(r, b.ID())), a.Created.Compare(b.Created))
	})
	return all
}

// IsInherited reports whether a volume is older than its service, so that it is from a deleted one with that name.
func IsInherited(r Reader, vol *core.Volume) bool {
	id := core.RevisionID(vol.Service, 1)
	first, exists := Revisions.Get(r, id)
	return !exists || Volumes.Seq(r, vol.ID()) < Revisions.Seq(r, id) || vol.Created.Before(first.Created)
}
