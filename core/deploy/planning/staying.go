package planning

import (
	"cmp"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// StayingVolumes returns the volumes that the drain of a node does not move, whether their services run or not.
func StayingVolumes(r state.Reader, node string) (staying []core.DrainVolume) {
	leaving := LeavingVolumes(r, node)
	for _, vol := range state.DataOn(r, node) {
		if slices.Contains(leaving, vol.Service) {
			continue
		}

		why := cmp.Or(whyVolumesStay(r, vol.Service, node), "no volume moves with -interrupt, or after a shutdown")
		staying = append(staying, core.DrainVolume{Service: vol.Service, Name: vol.Name, Reason: why})
	}
	return staying
}

// LeavingCopies returns the services of which a drained node keeps a whole copy until another node has one.
func LeavingCopies(r state.Reader, node string) (services []string) {
	if !state.MovesVolumesAway(r, node) {
		return nil
	}

	for _, replica := range wholeCopiesOn(r, node) {
		if canReplaceCopy(r, &replica) {
			services = append(services, replica.Service)
		}
	}
	return services
}

// LeavingData returns LeavingVolumes and LeavingCopies.
func LeavingData(r state.Reader, node string) []string {
	return append(LeavingVolumes(r, node), LeavingCopies(r, node)...)
}

func wholeCopiesOn(r state.Reader, node string) (copies []core.VolumeReplica) {
	for _, replica := range state.VolumeReplicas.All(r) {
		if replica.Node == node && replica.State != core.ReplicaEmpty {
			copies = append(copies, replica)
		}
	}
	return copies
}

// canReplaceCopy reports whether enough other nodes have a copy of the same volumes, or can get one.
func canReplaceCopy(r state.Reader, replica *core.VolumeReplica) bool {
	g, isDeclared := state.ReplicatedOf(r, replica.Service)
	if !isDeclared || !answers(r, g.Node) {
		return false
	}

	taken := []string{replica.Node}
	for range g.Copies - 1 {
		node, err := Move{Service: g.Service, From: g.Node, Except: taken}.Target(r)
		if err != nil {
			return false
		}
		taken = append(taken, node)
	}
	return true
}

// OtherDataOn describes the whole copies of volumes and the volume snapshots on a node.
func OtherDataOn(r state.Reader, node string) (data []string) {
	for _, replica := range wholeCopiesOn(r, node) {
		data = append(data, "a copy of the volumes of "+replica.Service)
	}

	var snapshots []string
	for id, s := range state.VolumeSnapshots.All(r) {
		switch {
		case s.Node != node, s.State != core.VolumeSaved && s.State != core.VolumeAbandoned:
		case s.Abandoned:
			data = append(data, "the data that was set aside as volume snapshot "+id)
		default:
			snapshots = append(snapshots, id)
		}
	}
	if len(snapshots) > 0 {
		data = append(data, english.Count(len(snapshots), "volume snapshot")+" ("+english.Some(snapshots, 3)+")")
	}
	return data
}
