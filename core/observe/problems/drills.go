package problems

import (
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/retention"
	"github.com/instarhq/instar/core/state"
)

// OfDrills returns the drills of backups that have failed, or are overdue.
func OfDrills(r state.Reader, now time.Time) (out []core.Risk) {
	const layout = "2006-01-02 15:04:05 MST"
	repository, _ := state.BackupRepository(r) // without one, nothing fails or is due
	if f, fails := repository.Failing[core.BackupDrill]; fails {
		out = append(out, risk(core.ProblemDrillFailed, core.SeverityWarning,
			core.Hintf("remove the cause, then: %s", core.Command("backup drill")),
			"the backups are not tested since %s: %s", f.Since.Format(layout), f.Error))
	}

	for _, name := range slices.Sorted(maps.Keys(repository.Drills)) {
		if last, _ := state.LastDrill(r, name); last.Outcome == core.DrillFailed {
			result := last.Text()
			if last.Fallback() != "" {
				result += "; its last good drill was of backup " + last.Fallback()
			}
			out = append(out, serviceRisk(name, core.ProblemDrillFailed, core.SeverityCritical,
				core.Hintf("remove the cause, then: %s; %s", core.Command("backup create"), core.Command("backup drill", name)),
				"the drill of %s at %s has %s", name, last.At.Format(layout), result))
		}
	}

	for _, s := range repository.Schedules {
		if deadline := retention.DrillDeadline(&s); !deadline.IsZero() && now.After(deadline) {
			command := core.Command("backup drill", s.Drill.Services...)
			out = append(out, about(s.Name, risk(core.ProblemDrillOverdue, core.SeverityWarning, command.Hint(),
				"the drill of schedule %s is overdue since %s", s.Name, deadline.UTC().Format(layout))))
		}
	}
	return out
}
