package state

import "github.com/instarhq/instar/core"

// CanCompare reports whether the source of a move knows comparisons, and has the time for one.
func CanCompare(r Reader, node string) bool {
	described, _ := Nodes.Get(r, node)
	return described.Shutdown == nil && KnowsComparisons(r, node)
}

// KnowsComparisons reports whether a node has level 12.
func KnowsComparisons(r Reader, node string) bool {
	described, _ := Nodes.Get(r, node)
	return described.Level >= core.LevelVerified || HasLevel(r, core.LevelVerified)
}

// comparisonJob names the report of a comparison. No snapshot, restore or move has such a name.
const comparisonJob = "comparison."

func comparisonReport(replica *core.VolumeReplica) string {
	return core.VolumeStatusID(replica.Node, replica.Service, comparisonJob)
}

// CanReportComparison reports whether the leader would read a report about a copy, and has read the previous one.
func CanReportComparison(r Reader, replica *core.VolumeReplica) bool {
	isPlaced, isRead := VolumeReplicas.Seq(r, replica.ID()) != 0, VolumeStatuses.Seq(r, comparisonReport(replica)) == 0
	return isPlaced && isRead && HasLevel(r, core.LevelVerified)
}

// ReportComparison is how the node of a copy hands a result to the leader.
func ReportComparison(tx *Tx, replica *core.VolumeReplica, result *core.VolumeComparison) {
	if CanReportComparison(tx, replica) {
		VolumeStatuses.Put(tx, comparisonReport(replica), core.VolumeStatus{
			Format: core.Format, Node: replica.Node, Service: replica.Service, Job: comparisonJob, State: core.VolumeReady,
			At: result.Ended, Comparison: result,
		})
	}
}

// TakeComparison deletes the report of a comparison, and returns its result; nil: there is none.
func TakeComparison(tx *Tx, replica *core.VolumeReplica) *core.VolumeComparison {
	report, _ := VolumeStatuses.Get(tx, comparisonReport(replica))
	VolumeStatuses.Delete(tx, comparisonReport(replica))
	return report.Comparison
}

// Differed returns the newest Volume.Differed of the group; nil: there is none.
func (g *Replicated) Differed(r Reader) (newest *core.VolumeComparison) {
	for _, name := range g.Volumes {
		vol, _ := Volumes.Get(r, name.ID())
		if vol.Differed != nil && (newest == nil || vol.Differed.Ended.After(newest.Ended)) {
			newest = vol.Differed
		}
	}
	return newest
}
