package replica

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// differingJob names the report about .differing. No snapshot, restore or move has such a name.
const differingJob = "differing."

// reportDiffering keeps the size of the files that comparisons have set aside in the store, until an operator deletes
// them. They outlast their copy and their service, so the report belongs to neither.
func (n *Node) reportDiffering(ctx context.Context) error {
	sizes, err := n.cfg.Dir.MeasureDiffering()
	if err != nil || !state.HasLevel(n.cfg.State.View(), core.LevelLasting) {
		return err
	}

	return n.report(ctx, func(tx *state.Tx) {
		for id, report := range state.VolumeStatuses.By(tx, state.ByNode, n.cfg.Node) {
			if report.Job == differingJob && sizes[report.Service] == 0 {
				state.VolumeStatuses.Delete(tx, id)
			}
		}

		for service, size := range sizes {
			id := core.VolumeStatusID(n.cfg.Node, service, differingJob)
			stored, _ := state.VolumeStatuses.Get(tx, id)
			if stored.Differing != size && core.CheckName("service", service) == nil {
				state.VolumeStatuses.Put(tx, id, core.VolumeStatus{
					Format: core.Format, Node: n.cfg.Node, Service: service, Job: differingJob, State: core.VolumeSaved,
					Differing: size, At: time.Now().UTC().Round(0),
				})
			}
		}
	})
}
