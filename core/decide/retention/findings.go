package retention

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

const layout = "2006-01-02 15:04:05 MST"

// Finding is a reason why a repository may not have a current backup. The status and `cluster check` both show them.
type Finding struct {
	Code     core.ProblemCode
	About    string // keeps findings with one code apart
	Severity core.Severity
	Summary  string // a clause without details
	Message  string
	Hint     core.Hint
}

// Judge returns the findings about a repository, the worst first.
func Judge(r *core.BackupRepository, now time.Time) (all []Finding) {
	addFailure := func(action core.BackupAction, severity core.Severity, summary, subject string, hint core.Hint) {
		if f, fails := r.Failing[action]; fails {
			all = append(all, Finding{
				Code: core.ProblemBackupFails, About: string(action), Severity: severity, Summary: summary, Hint: hint,
				Message: fmt.Sprintf("%s since %s: %s", subject, f.Since.Format(layout), f.Error),
			})
		}
	}
	resume := core.Hintf("unless this cluster is a trial: %s", core.Command("backup resume"))

	addFailure(core.BackupCheck, core.SeverityCritical, "the check of the repository fails",
		"the check of the backups fails",
		core.Hintf("`%s` names damaged backups; remove the cause, then: %s", core.Command("backup list"),
			core.Command("backup check")))
	if deadline := Deadline(r); !deadline.IsZero() && now.After(deadline) {
		overdue := Finding{
			Code: core.ProblemBackupOverdue, Severity: core.SeverityCritical, Summary: "the next one is overdue",
			Message: "a complete backup is overdue since " + deadline.UTC().Format(layout),
			Hint:    core.Command("backup status").Hint(),
		}
		if r.Paused {
			overdue.Hint = resume
		}
		all = append(all, overdue)
	}

	if r.Paused {
		all = append(all, Finding{
			Code: core.ProblemBackupPaused, Severity: core.SeverityWarning, Summary: "backups are paused",
			Message: "backups are paused since a restore", Hint: resume,
		})
	}
	addFailure(core.BackupCreate, core.SeverityWarning, "the last attempt has failed", "backups fail",
		core.Hintf("remove the cause, then: %s", core.Command("backup create")))
	addFailure(core.BackupScheduledCheck, core.SeverityWarning, "the last scheduled check has not finished",
		"scheduled checks of the backups do not finish",
		core.Hintf("the next scheduled backup tries again, or: %s", core.Command("backup check")))
	addFailure(core.BackupPrune, core.SeverityWarning, "old backups cannot be deleted", "old backups cannot be deleted",
		core.Hintf("the next scheduled backup tries again; if the store forbids deleting, use `%s`",
			core.Command("backup init", "ADDRESS", "-append-only")))
	return append(all, judgeDates(r, now)...)
}

func judgeDates(r *core.BackupRepository, now time.Time) []Finding {
	finding := func(what string, at time.Time, severity core.Severity, remedy core.Hint) []Finding {
		return []Finding{{
			Code: core.ProblemBackupMisdated, Severity: severity, Summary: what + " is dated in the future",
			Message: what + " is dated in the future: " + at.UTC().Format(layout),
			Hint:    core.Hintf("check the clocks of the nodes; %s", remedy),
		}}
	}
	if core.IsFuture(r.Complete, now) {
		return finding("the newest backup", r.Complete, core.SeverityWarning,
			core.Hintf("then: %s", core.Command("backup create")))
	}

	for _, name := range slices.Sorted(maps.Keys(r.Misdated)) {
		switch at := r.Misdated[name]; {
		case !core.IsFuture(at, now):
		case r.AppendOnly:
			return finding("backup "+name, at, core.SeverityNotice, core.Hintf("later backups count as newer"))
		default:
			return finding("backup "+name, at, core.SeverityWarning,
				core.Hintf("later backups count as newer. If the clocks are right now: %s", core.Command("backup remove", name)))
		}
	}
	return nil
}
