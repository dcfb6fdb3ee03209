package planning

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// requireVolumeNodes makes the placement use only the node that has the data of the service, or is about to get it.
func requireVolumeNodes(r state.Reader, req *place.Request, spec *core.Spec) {
	for i := range spec.Volumes {
		vol, there := state.Volumes.Get(r, core.VolumeID(req.Service, spec.Volumes[i].Name))
		if !there || !vol.Exists() || !spec.Volumes[i].StaysOnNode() {
			continue
		}
		if move, _ := state.VolumeMoves.Get(r, req.Service); move.IsSwitching() && move.Has(vol.Name) {
			vol.Node = move.To
		}
		req.Volumes = append(req.Volumes, place.Volume{
			Name: vol.ID(), Node: vol.Node, DespiteDrain: state.MovesVolumesAway(r, vol.Node) && answers(r, vol.Node),
		})
	}
}

// NeedsVolumes reports whether a service has volumes without a node. The node of the first instance becomes their node.
func NeedsVolumes(r state.Reader, service string, spec *core.Spec) bool {
	for i := range spec.Volumes {
		vol, there := state.Volumes.Get(r, core.VolumeID(service, spec.Volumes[i].Name))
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
		declared := &spec.Volumes[i]
		if !declared.StaysOnNode() {
			continue
		}
		vol, there := state.Volumes.Get(tx, core.VolumeID(service, declared.Name))
		if vol.RenamedTo != "" && declared.Source == "" {
			continue // the node refuses the instance: it would start without the data
		}
		if !there || !vol.Exists() {
			vol = core.Volume{
				Format: core.Format, Service: service, Name: declared.Name, Node: node,
				Number: vol.Removed + 1, Removed: vol.Removed, Created: now.UTC().Round(0),
			}
		}
		vol.Source, vol.Path = declared.Source, declared.Path
		state.Volumes.Put(tx, vol.ID(), vol)
	}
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
	if v.Rollout != nil {
		if restore, ok := state.VolumeRestores.Get(r, name); ok && restore.Rollout == v.Rollout.ID() {
			data.Restore = &restore
		}
	}
	data.Busy = state.VolumesBusy(r, name)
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
