package problems

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// badDiskRisks returns the disks of volumes that hang, or that refuse writes.
func badDiskRisks(v *state.View) (out []core.Risk) {
	for name, node := range state.Nodes.All(v) {
		if !isAnswering(v, name) {
			continue
		}

		for _, disk := range node.BadDisks {
			r := nodeRisk(name, core.ProblemDiskFails, criticalIf(len(disk.Volumes) > 0),
				core.Hintf("read the kernel's log there (journalctl -k), and repair or replace the disk"), "%s", disk.Text(name))
			r.Since = disk.Since
			out = append(out, about(disk.Path, r))
		}
	}
	return out
}

// followsBadDisk reports whether a problem follows from a disk of a node that fails.
func (c causes) followsBadDisk(r *core.Risk, node string) bool {
	isOfData := slices.Contains([]core.ProblemCode{
		core.ProblemCopyStale, core.ProblemCopyMissing, core.ProblemCopyUnverified, core.ProblemVolumeSnapshot,
		core.ProblemRequestsFail, core.ProblemNotDestroyed, core.ProblemWritesLost,
	}, r.Code)
	if !isOfData && !slices.Contains(outageCodes, r.Code) {
		return false
	}
	if c.hasFailedOver(r.Service, node) {
		return r.Code == core.ProblemWritesLost || hasJustMoved(c.view, r.Service, c.now)
	}

	// A bad disk under a copy explains only the problems of that copy.
	for _, vol := range state.DesiredVolumes(c.view, r.Service) {
		name := core.VolumeName{Service: vol.Service, Name: vol.Name}
		isAffected := vol.Node == node || r.Subject == node
		if isAffected && state.BadDiskOf(c.view, node, name) != nil {
			return true
		}
	}
	return false
}
