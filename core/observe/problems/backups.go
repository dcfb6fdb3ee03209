package problems

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/retention"
	"github.com/instarhq/instar/core/state"
)

// backupRisks returns the reasons why the repository may not have a current backup.
func backupRisks(v *state.View, now time.Time) (out []core.Risk) {
	const layout = "2006-01-02 15:04:05 MST"
	repository, _ := state.BackupRepository(v) // without one, nothing fails or is due
	if repository.Paused {
		out = append(out, risk(core.ProblemBackupPaused, core.SeverityWarning,
			"unless this cluster is a trial: instar backup resume",
			"backups are paused since a restore"))
	}
	if f, fails := repository.Failing[core.BackupCreate]; fails {
		out = append(out, about("create", risk(core.ProblemBackupFails, core.SeverityWarning,
			"remove the cause, then: instar backup create",
			"backups fail since %s: %s", f.Since.Format(layout), f.Error)))
	}
	if f, fails := repository.Failing[core.BackupCheck]; fails {
		out = append(out, about("check", risk(core.ProblemBackupFails, core.SeverityCritical,
			"remove the cause, then: instar backup check",
			"the check of the backups fails since %s: %s", f.Since.Format(layout), f.Error)))
	}
	if f, fails := repository.Failing[core.BackupPrune]; fails {
		out = append(out, about("prune", risk(core.ProblemBackupFails, core.SeverityWarning,
			"the next scheduled backup tries again; if the store forbids deleting, use `instar backup init -append-only`",
			"old backups cannot be deleted since %s: %s", f.Since.Format(layout), f.Error)))
	}
	if deadline := retention.Deadline(&repository); !deadline.IsZero() && now.After(deadline) {
		out = append(out, risk(core.ProblemBackupOverdue, core.SeverityCritical, "instar backup status",
			"a complete backup is overdue since %s", deadline.UTC().Format(layout)))
	}
	out = append(out, OfDrills(v, now)...)
	return append(out, unsavedRisk(v)...)
}

// unsavedRisk names the volumes that one failed disk would destroy.
func unsavedRisk(v *state.View) []core.Risk {
	var ids []string
	hint := ""
	for id, vol := range state.Volumes.All(v) {
		_, hasCopies := state.ReplicatedOf(v, vol.Service)
		if !vol.Exists() || hasCopies {
			continue
		}
		if remedy := state.FirstBackupHint(v, &vol); remedy != "" {
			ids, hint = append(ids, id), remedy
		}
	}

	if len(ids) == 0 {
		return nil
	}
	return []core.Risk{risk(core.ProblemNoBackup, core.SeverityNotice, hint,
		"no backup has the data of %s, which is on one disk only", listSome(ids))}
}
