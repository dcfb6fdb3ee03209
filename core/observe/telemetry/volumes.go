package telemetry

import (
	"cmp"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

var (
	volumeSnapshots = gauge("instar_volume_snapshots",
		"Snapshots that the volumes of a service have. From the leader only.", "service")
	volumeSnapshotBytes = gauge("instar_volume_snapshots_size_bytes",
		"What the files in these snapshots have in all. File systems may keep less. From the leader only.", "service")
	volumeSnapshotLast = gauge("instar_volume_snapshot_last_success_timestamp_seconds",
		"Of when the newest snapshot of a service's volumes is. From the leader only.", "service")
	volumeSnapshotFailed = gauge("instar_volume_snapshot_failing",
		"Whether the newest snapshot of a service's volumes has failed. From the leader only.", "service")
	volumeCopiesDesired = gauge("instar_volume_copies_desired",
		"Nodes that should have the volumes of a service, if it declares copies. From the leader only.", "service")
	volumeCopiesCurrent = gauge("instar_volume_copies_current",
		"The node of the volumes, and those whose copy is not older than max_loss. From the leader only.", "service")
	volumeCopyDiffered = gauge("instar_volume_copy_differences",
		"Files in which a copy has differed, until `instar volume verify` finds none. From the leader only.", "service")
	volumeCopyVerified = gauge("instar_volume_copy_verified_timestamp_seconds",
		"When a copy of a service's volumes was last compared with them. From the leader only.", "service", "node")
	volumeCopyAge = gauge("instar_volume_copy_age_seconds",
		"Age of the data in this node's copy of a service's volumes.", "service")
)

// addCopies adds the ages of this node's copies of volumes.
func (o output) addCopies(copies []core.VolumeReplicaView) {
	for _, c := range copies {
		if c.Age > 0 {
			o.add(volumeCopyAge, c.Age.Std().Seconds(), c.Service)
		}
	}
}

// addVolumes adds the metrics of copies and snapshots of volumes.
func (o output) addVolumes(view *state.View) {
	for _, g := range state.AllReplicated(view) {
		o.add(volumeCopiesDesired, float64(g.Copies), g.Service)
		o.add(volumeCopiesCurrent, float64(state.CurrentCopies(view, g.Service)), g.Service)
		o.add(volumeCopyDiffered, float64(cmp.Or(g.Differed(view), &core.VolumeComparison{}).Differences), g.Service)
		for _, replica := range g.Replicas(view) {
			o.addTime(volumeCopyVerified, replica.Verified, g.Service, replica.Node)
		}
	}
	type sum struct {
		count, bytes  float64
		newest, saved time.Time
		failed        float64
	}
	services := map[string]*sum{}
	for _, s := range state.VolumeSnapshots.All(view) {
		v := services[s.Service]
		if v == nil {
			v = &sum{}
			services[s.Service] = v
		}
		if state.WithLoss(view, s).State == core.VolumeSaved {
			v.count++
			for i := range s.Volumes {
				v.bytes += float64(s.Volumes[i].Bytes)
			}
			if s.Taken.After(v.saved) && !s.Abandoned {
				v.saved = s.Taken
			}
		}
		if s.State != core.VolumeSaved && s.State != core.VolumeFailed || s.Created.Before(v.newest) || s.Abandoned {
			continue
		}
		v.newest, v.failed = s.Created, 0
		if s.State == core.VolumeFailed {
			v.failed = 1
		}
	}
	for service, v := range services {
		o.add(volumeSnapshots, v.count, service)
		o.add(volumeSnapshotBytes, v.bytes, service)
		o.addTime(volumeSnapshotLast, v.saved, service)
		o.add(volumeSnapshotFailed, v.failed, service)
	}
}
