package problems

import (
	"path"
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
		severity := core.SeverityNotice
		if s.Newer {
			severity = core.SeverityWarning
		}
		hint := core.Hintf("to use it: `%s`; to free the space: `%s`",
			core.Command("volume restore", state.DeclaredName(v, s.Service), s.Name),
			core.Command("volume snapshot remove", state.DeclaredName(v, s.Service), s.Name))
		out = append(out, about(id, serviceRisk(s.Service, core.ProblemDataSetAside, severity, hint,
			"service %s: node %s keeps %d MiB of its data of %s (%s)",
			s.Service, s.Node, wholeMiB(bytes), s.Taken.UTC().Format("2006-01-02 15:04:05 MST"), s.Reason)))
	}
	return append(out, differingRisks(v)...)
}

// differingRisks returns a notice for each node that keeps files in which a copy has differed from its volume.
func differingRisks(v *state.View) (out []core.Risk) {
	for id, report := range state.VolumeStatuses.All(v) {
		node, exists := state.Nodes.Get(v, report.Node)
		if report.Differing == 0 || !exists || state.IsRemoved(v, report.Node) {
			continue
		}

		dir := path.Join(node.VolumeDir, ".differing", report.Service)
		hint := core.Hintf("check whether the volume needs them; to free the space, on %s: `sudo rm -r %q`", node.Name, dir)
		out = append(out, about(id, serviceRisk(report.Service, core.ProblemDataSetAside, core.SeverityNotice, hint,
			"service %s: node %s keeps %d MiB of files in which its copy has differed from the volume",
			report.Service, node.Name, wholeMiB(report.Differing))))
	}
	return out
}

func wholeMiB(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }
