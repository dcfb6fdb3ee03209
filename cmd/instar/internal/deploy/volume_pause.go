package deploy

import (
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
)

// saySnapshots prints how snapshots of a volume are taken, and what the last one has cost its clients.
func (u commands) saySnapshots(v *core.VolumeView) {
	if v.SnapshotBy != "" {
		u.Say("\nsnapshots by %s\n", v.SnapshotBy)
	}
	if v.SnapshotReplaces != "" {
		u.Say("a snapshot or backup replaces the instance: %s\n", table.Clean(v.SnapshotReplaces))
	}
	if s := v.LastSnapshot; s != nil {
		u.Say("last snapshot %s (%s): %s\n", s.Name, table.Ago(s.Taken), pauseText(s))
	}
}

// pauseText says how the writes were stopped for a saved snapshot, and for how long.
func pauseText(s *core.VolumeSnapshot) string {
	rounded := func(d time.Duration) string { return max(d.Round(time.Millisecond), time.Millisecond).String() }
	copying := " during the copy, which took " + rounded(s.Ended.Sub(s.Taken))
	switch {
	case s.Frozen && s.Pause == 0:
		return "the program was frozen; instard was restarted before it could report for how long"
	case s.Frozen:
		return "the program was frozen for " + rounded(s.Pause.Std())
	case s.Live:
		return "tasks paused the writes" + copying
	case s.NotFrozen != "":
		return "no instance ran" + copying + "; a freeze was not possible: " + table.Clean(s.NotFrozen)
	}
	return "no instance ran" + copying
}
