package problems

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/retention"
	"github.com/instarhq/instar/core/state"
)

// backupRisks returns the reasons why the repository may not have a current backup.
func backupRisks(v *state.View, now time.Time) (out []core.Risk) {
	repository, _ := state.BackupRepository(v) // without one, nothing fails or is due
	for _, f := range retention.Judge(&repository, now) {
		found := risk(f.Code, f.Severity, f.Hint, "%s", f.Message)
		if f.About != "" {
			found = about(f.About, found)
		}
		out = append(out, found)
	}

	out = append(out, OfDrills(v, now)...)
	return append(out, unsavedRisk(v)...)
}

// unsavedRisk names the volumes that one failed disk would destroy.
func unsavedRisk(v *state.View) []core.Risk {
	var ids []string
	var hint core.Hint
	for id, vol := range state.Volumes.All(v) {
		_, hasCopies := state.ReplicatedOf(v, vol.Service)
		if !vol.Exists() || hasCopies || isGone(v, vol.Node) {
			continue
		}
		if remedy := state.FirstBackupHint(v, &vol); !remedy.IsZero() {
			ids, hint = append(ids, id), remedy
		}
	}

	if len(ids) == 0 {
		return nil
	}
	return []core.Risk{risk(core.ProblemNoBackup, core.SeverityNotice, hint,
		"no backup has the data of %s, which is on one disk only", listSome(ids))}
}
