package server

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// snapshotRisks returns the reasons why scheduled snapshots would not be enough for a restore.
func snapshotRisks(v *state.View) (out []core.Risk) {
	places := map[string]core.Schedule{}
	for name, schedule := range state.Schedules.All(v) {
		if other, shared := places[schedule.Place()]; shared && (other.Keep+schedule.Keep > 0 || other.KeepFor+schedule.KeepFor > 0) {
			out = append(out, risk(core.SeverityWarning, "give each schedule its own directory, or its own prefix in the bucket",
				"the snapshot schedules %s and %s have the same place, so the longer retention applies to both", other.Name, name))
		}
		places[schedule.Place()] = schedule
		if f := schedule.Failing; f != nil {
			hint := "instar snapshot schedule list shows the latest snapshot"
			if schedule.Volumes {
				hint += "; for a volume that you save in another way, set the schedule again with -accept-missing SERVICE/VOLUME"
			}
			out = append(out, risk(core.SeverityWarning, hint,
				"the snapshot schedule %s fails since %s: %s", name, f.Since.Format("2006-01-02 15:04:05 MST"), f.Error))
		}
	}
	if _, there := state.RecoveryKeys.Get(v, core.RecoveryKeyObject); there || len(places) == 0 {
		return out
	}
	for range state.Secrets.All(v) {
		return append(out, risk(core.SeverityWarning, "instar secret recovery-key > recovery.key",
			"secrets cannot be restored from the scheduled snapshots: the cluster has no recovery key"))
	}
	return out
}
