package losses

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/retention"
	"github.com/instarhq/instar/core/observe/problems"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// ofBackups says what would be left after the loss of all nodes.
func (f *Facts) ofBackups() []core.Risk {
	out := append(f.ofRepository(), f.ofSchedules()...)
	if len(out) == 0 {
		out = finding(core.ProblemNoBackup, core.SeverityWarning,
			core.Hintf("%s, then %s", core.Command("backup init", "ADDRESS"),
				core.Command("backup schedule", "NAME", "-at", "@daily")),
			"no backups are set up")
	}
	return slices.Concat(out, f.ofUnsaved(), f.ofBackupDrills(), f.ofDrill())
}

func (f *Facts) age(since time.Time) core.Duration {
	return core.Duration(max(0, roundUp(f.Now.Sub(since))))
}

// roundUp returns whole seconds, so that no data looks newer than it is.
func roundUp(age time.Duration) time.Duration { return (age + time.Second - 1).Truncate(time.Second) }

// describeBackup says how old the last backup of a volume is.
func (f *Facts) describeBackup(vol *core.Volume) string {
	if saved := state.LastBackup(f.View, vol); !saved.IsZero() {
		return fmt.Sprintf("its last backup is %s old", f.age(saved))
	}
	return "no backup in a repository"
}

// ofSoleVolume says what would be left of a volume of a standalone node.
func (f *Facts) ofSoleVolume(vol *core.Volume) core.Risk {
	r := core.Risk{
		Code: core.LossVolume, Service: vol.Service, Loss: new(pause(core.LosesUnsavedData)),
		Message: "volume " + vol.ID() + " has no copy, and " + f.describeBackup(vol),
	}
	switch hint := state.FirstBackupHint(f.View, vol); {
	case !state.LastBackup(f.View, vol).IsZero():
		r.Severity = core.SeverityNotice
	case hint.IsZero():
		r.Severity = core.SeverityWarning
		r.SetHint(core.Hintf("whether it is saved in another way is unknown to this check"))
	default:
		r.Severity = core.SeverityCritical
		r.SetHint(hint)
	}
	return r
}

func (f *Facts) ofRepository() []core.Risk {
	r, there := state.BackupRepositories.Get(f.View, core.BackupRepositoryObject)
	if !there {
		return nil
	}

	last := fmt.Sprintf("the last complete backup is %s old", f.age(r.Complete))
	if r.Complete.IsZero() {
		last = "the cluster has made no complete backup"
	} else if core.IsFuture(r.Complete, f.Now) {
		last = "the age of the last complete backup is unknown"
	}

	found := retention.Judge(&r, f.Now)
	var summaries []string
	for _, each := range found {
		summaries = append(summaries, each.Summary)
	}
	switch {
	case len(found) > 0:
		return finding(found[0].Code, found[0].Severity, found[0].Hint, "%s, and %s", last, strings.Join(summaries, "; "))
	case r.Complete.IsZero():
		return finding(core.ProblemNoBackup, core.SeverityWarning, core.Command("backup create").Hint(), "%s", last)
	case len(r.Schedules) == 0:
		return finding(core.FindingUnscheduled, core.SeverityWarning,
			core.Hintf("add one with %s", core.Command("backup schedule", "NAME", "-at", "@daily")),
			"%s, and there is no schedule", last)
	}
	return finding(core.FindingLastBackup, core.SeverityNotice, core.Hint{}, "%s", last)
}

func (f *Facts) ofSchedules() (out []core.Risk) {
	schedules := maps.Collect(state.Schedules.All(f.View))
	inspect := core.Hintf("`%s` shows its state", core.Command("snapshot schedule list"))
	for _, name := range slices.Sorted(maps.Keys(schedules)) {
		s := schedules[name]
		if s.Last == nil {
			out = append(out, finding(core.ProblemSnapshots, core.SeverityWarning, inspect, "schedule %s has no snapshot yet",
				name)...)
			continue
		}
		age := f.age(s.Last.Time)
		severity, hint := core.SeverityNotice, core.Hint{}
		if s.Failing != nil || age > 2*s.Every {
			severity, hint = core.SeverityWarning, inspect
		}
		out = append(out, finding(core.FindingLastSnapshot, severity, hint, "the last snapshot of schedule %s is %s old",
			name, age)...)
	}
	return out
}

// ofBackupDrills says what a restore has cost each service, and names those for which that is unknown.
func (f *Facts) ofBackupDrills() []core.Risk {
	if _, err := state.BackupRepository(f.View); err != nil {
		return nil
	}

	out := problems.OfDrills(f.View, f.Now)
	var never []string
	for name := range state.Services.All(f.View) {
		switch last, isKnown := state.LastDrill(f.View, name); {
		case !isKnown:
			never = append(never, name)
		case last.Outcome != core.DrillFailed:
			message := fmt.Sprintf("the drill of %s, %s ago: %s", name, f.age(last.At), last.Text())
			out = append(out, core.Risk{
				Code: core.FindingLastDrill, Severity: core.SeverityNotice, Service: name, Message: message,
			})
		}
	}

	if len(never) == 0 {
		return out
	}
	return append(out, finding(core.FindingNoDrill, core.SeverityNotice, core.Command("backup drill").Hint(),
		"no drill has tested the backup of %s", english.Some(never, 5))...)
}

func (f *Facts) ofDrill() []core.Risk {
	command := core.Command("snapshot drill", "-in", "PLACE")
	switch drill, isDone := state.Drills.Get(f.View, core.DrillObject); {
	case drill.Failure != "":
		return finding(core.ProblemDrillFailed, core.SeverityWarning, core.Hintf("remove the cause, then: %s", command),
			"the last drill failed %s ago: %s", f.age(drill.At), drill.Failure)
	case isDone:
		return finding(core.FindingLastDrill, core.SeverityNotice, core.Hint{}, "the last drill restored a snapshot %s ago",
			f.age(drill.At))
	case len(f.ofSchedules()) > 0:
		return finding(core.FindingNoDrill, core.SeverityNotice, command.Hint(), "no drill has tested a snapshot")
	}
	return nil
}
