package planning

import (
	"cmp"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// volumeNodes returns the nodes that have the data of some volumes of a service, or are about to get it.
func volumeNodes(r state.Reader, service string, declared []core.VolumeSpec) (nodes []place.Volume) {
	for _, v := range declared {
		vol, _ := state.Volumes.Get(r, v.ID(service))
		if !vol.Exists() || !v.StaysOnNode() {
			continue
		}
		if move, _ := state.VolumeMoveOf(r, service); move.IsSwitching() && move.Has(vol.ID()) {
			vol.Node = move.To
		}
		nodes = append(nodes, place.Volume{
			Name: vol.ID(), Node: vol.Node, DespiteDrain: state.MovesVolumesAway(r, vol.Node) && answers(r, vol.Node),
		})
	}
	return nodes
}

// NeedsVolumes reports whether a service has volumes without a node. The node of the first instance becomes their node.
func NeedsVolumes(r state.Reader, service string, spec *core.Spec) bool {
	for i := range spec.Volumes {
		vol, there := state.Volumes.Get(r, spec.Volumes[i].ID(service))
		if spec.Volumes[i].StaysOnNode() && (!there || !vol.Exists()) {
			return true
		}
	}
	return false
}

// PutVolumes writes the volumes of a service together with a new instance. New volumes get the instance's node.
// Existing volumes are written unchanged, which causes a conflict with a concurrent transaction that removes one.
func PutVolumes(tx *state.Tx, service, node string, spec *core.Spec, now time.Time) {
	for i := range spec.Volumes {
		if spec.Volumes[i].StaysOnNode() {
			putVolume(tx, service, node, spec.Group(), &spec.Volumes[i], now)
		}
	}
	if spec.SharesData() {
		putBorrowedVolumes(tx, service, node, now)
	}
}

func putVolume(tx *state.Tx, service, node, group string, declared *core.VolumeSpec, now time.Time) {
	vol, _ := state.Volumes.Get(tx, declared.ID(service))
	if vol.RenamedTo != "" && declared.Source == "" {
		return // the node refuses the instance: it would start without the data
	}
	if !vol.Exists() {
		vol = core.Volume{
			Format: core.Format, Service: declared.Owner(service), Name: declared.Name, Node: node,
			Number: vol.Removed + 1, Removed: vol.Removed, Created: now.UTC().Round(0),
			Adopts: state.PastAdoption(&vol),
		}
	}

	if declared.From == "" {
		vol.Group = group
	}

	_, isReplaced := state.SuccessorOf(tx, service, declared)
	switch {
	case vol.IsAdopting() && declared.Source == "": // a former source stays until finishAdoptions
		tried := *vol.Adopts
		tried.Tried = true
		vol.Adopts = &tried
	case declared.From == "" && !isReplaced:
		vol.Source, vol.Path = declared.Source, declared.Path
	}
	state.Volumes.Put(tx, vol.ID(), vol)
}

// readData reads the planner's input about the volumes of a service.
func readData(r state.Reader, v *rollout.View) (data rollout.Data) {
	name := v.Service.Name
	for _, vol := range state.Volumes.By(r, state.ByService, name) {
		if vol.Exists() {
			data.Volumes = append(data.Volumes, vol)
		}
	}
	for _, s := range state.VolumeSnapshots.By(r, state.ByService, name) {
		data.Names = append(data.Names, s.Name)
		if v.Rollout != nil && s.Rollout == v.Rollout.ID() {
			data.Snapshot = &s
		}
	}
	if restore, ok := state.VolumeRestores.Get(r, name); ok && v.Rollout != nil {
		data.Restoring = restore.IsActive()
		if restore.Rollout == v.Rollout.ID() {
			data.Restore = &restore
		}
	}
	move, _ := state.VolumeMoveOf(r, name)
	data.Busy, data.Moves = state.VolumesBusy(r, name), move.IsSwitching() && len(move.With) > 0
	data.Busy = cmp.Or(data.Busy, state.HeldByRestore(r, name))

	// After an orderly stop of instard, as in an upgrade, the instances have two minutes, and usually stay.
	if move.State == core.VolumeFencing && move.Failover.Fenced && !move.Failover.Away {
		data.FencedNode, data.FencedSince = move.From, move.Created
	}
	data.Filling = state.IsBeingFilled(r, name)
	return data
}

// detachData removes the numbers of rollouts and revisions from the snapshots and the restore of a deleted service.
// They outlive it, and a new service with its name counts from 1 again. It returns false if the transaction is full
// before that is done.
func (w *Writer) detachData(tx *state.Tx, service string) bool {
	for id, s := range state.VolumeSnapshots.By(tx, state.ByService, service) {
		if s.Rollout == "" && s.Revision == 0 {
			continue
		}
		if w.Full(tx) {
			return false
		}
		s.Rollout, s.Revision = "", 0
		state.VolumeSnapshots.Put(tx, id, s)
	}
	if restore, _ := state.VolumeRestores.Get(tx, service); restore.Rollout != "" {
		restore.Rollout = ""
		state.VolumeRestores.Put(tx, service, restore)
	}
	return true
}
