package backup

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// schedulesAt returns the schedules that write to a place.
func (s *scheduler) schedulesAt(place string) (found []core.Schedule) {
	for _, schedule := range state.Schedules.All(s.State.View()) {
		if schedule.Place() == place {
			found = append(found, schedule)
		}
	}
	return found
}

// retention returns how many snapshots of a place stay, and for how long. Zero means no limit. A file does not name its schedule, so all files
// stay as long as those of the schedule that reaches back furthest.
func retention(schedules []core.Schedule) (keep int, keepFor time.Duration) {
	if len(schedules) == 1 {
		return schedules[0].Keep, schedules[0].KeepFor.Std()
	}
	var longest time.Duration
	allByAge := true
	for i := range schedules {
		s := &schedules[i]
		reach := s.KeepFor.Std()
		if byCount := time.Duration(s.Keep) * s.Every.Std(); byCount > 0 && (reach == 0 || byCount < reach) {
			reach = byCount
		}
		if reach == 0 {
			return 0, 0
		}
		longest, keepFor, allByAge = max(longest, reach), max(keepFor, s.KeepFor.Std()), allByAge && s.KeepFor > 0
	}
	for i := range schedules {
		keep += int(longest/schedules[i].Every.Std()) + 1
	}
	if !allByAge {
		keepFor = 0
	}
	return keep, keepFor
}
