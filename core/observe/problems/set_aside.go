package problems

import (
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// setAsideRisks returns a notice for each volume snapshot with data that its volume may lack (I15).
func setAsideRisks(v *state.View) (out []core.Risk) {
	for id, s := range state.VolumeSnapshots.All(v) {
		// A restore of lost data has replaced nothing, and the snapshots of rollouts expire.
		hasFiles := slices.ContainsFunc(s.Volumes, func(c core.VolumeCopy) bool { return c.Files > 0 })
		isUndo := s.PrecedesRestore() && hasFiles && s.Rollout == ""
		if stays := s.Abandoned || isUndo; !stays || state.WithLoss(v, s).State != core.VolumeSaved {
			continue
		}

		var bytes int64
		for _, c := range s.Volumes {
			bytes += c.Bytes
		}
		hint := fmt.Sprintf("to use it: `instar volume restore %[1]s %[2]s`; to free the space: "+
			"`instar volume snapshot remove %[1]s %[2]s`", state.DeclaredName(v, s.Service), s.Name)
		out = append(out, about(id, serviceRisk(s.Service, core.ProblemDataSetAside, core.SeverityNotice, hint,
			"service %s: node %s keeps %d MiB of its data of %s (%s)",
			s.Service, s.Node, (bytes+1<<20-1)>>20, s.Taken.UTC().Format("2006-01-02 15:04:05 MST"), s.Reason)))
	}
	return out
}
