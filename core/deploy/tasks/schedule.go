package tasks

import (
	"fmt"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/crontab"
	"github.com/instarhq/instar/core/state"
)

// maxLate is how late a scheduled run may start because the cluster had no leader. After that it is missed, because a
// task for the night should not run at noon.
const maxLate = time.Hour

// startScheduled starts the scheduled tasks of the active revision.
func (s *step) startScheduled(svc *core.Service) {
	rev, ok := state.Revisions.Get(s.tx, core.RevisionID(svc.Name, svc.Active))
	if !ok {
		return
	}
	for i := range rev.Spec.Tasks {
		if t := &rev.Spec.Tasks[i]; t.Schedule != "" && s.isHome(t.Name) {
			s.schedule(svc, t)
		}
	}
}

func (s *step) schedule(svc *core.Service, declared *core.TaskSpec) {
	schedule, err := crontab.ParseSchedule(declared.Schedule, declared.Zone)
	if err != nil {
		return // cannot happen: schedules are checked when they are declared
	}
	t := s.taskObject(declared.Name)
	if t.Paused != nil {
		return
	}
	origin := originOf(s.tx)
	if s.awaitsMember(declared, schedule.Next(t.Handled)) {
		return
	}
	defer func() { s.wakeAt(schedule.Next(t.Handled)) }()
	switch {
	case t.Schedule != declared.Schedule || t.Zone != declared.Zone || t.Handled.IsZero():
		t.Schedule, t.Zone, t.Handled, t.Origin = declared.Schedule, declared.Zone, s.now, origin
		s.putTask(&t)
		return
	case t.Handled.After(s.now.Add(maxLate)): // a clock was ahead, and the task must not wait for that date
		t.Handled = s.now
		s.putTask(&t)
		return
	case t.Origin != origin:
		if due, count := schedule.Due(t.Handled, s.now); count > 0 {
			s.miss(&t, due, count, "the cluster was restored, and it is unknown what ran since the snapshot")
		}
		t.Handled, t.Origin = s.now, origin
		s.putTask(&t)
		return
	}
	due, count := schedule.Due(t.Handled, s.now)
	if count == 0 {
		return
	}
	var why string
	if s.now.Sub(due) > maxLate {
		why = "the cluster had no leader when it was due, nor within " + maxLate.String() + " of it"
	} else if why = s.overlaps(declared); why == "" {
		why = s.due(svc, declared, due)
	}
	if why != "" {
		s.miss(&t, due, count, why)
	} else if count > 1 {
		why = "the cluster had no leader when they were due"
		if declared.On != "" {
			why += ", or no member had the role"
		}
		s.miss(&t, due, count-1, why)
	}
	t.Handled = due
	s.putTask(&t)
}

// miss counts missed runs. newest is the scheduled time of the last one.
func (s *step) miss(t *core.Task, newest time.Time, count int, why string) {
	s.forgetFutureResults(t)
	t.Missed, t.LastMissed, t.WhyMissed = t.Missed+count, newest, why
}

// forgetFutureResults drops the dates of a clock that was ahead, which would hide each later result.
func (s *step) forgetFutureResults(t *core.Task) {
	for _, at := range []*time.Time{&t.LastSuccess, &t.LastFailure, &t.LastMissed} {
		if core.IsFuture(*at, s.now) {
			*at = time.Time{}
		}
	}
}

// overlaps says why a scheduled run must not start while an earlier one has not ended; empty if it may. With overlap =
// "replace" it cancels the earlier one.
func (s *step) overlaps(declared *core.TaskSpec) string {
	for _, run := range s.allRuns(declared.Name) {
		if run.State.Over() {
			continue
		}
		switch {
		case declared.Overlap == core.OverlapReplace:
			if run.Cancel == "" {
				run.Cancel = "the next run is due"
				state.TaskRuns.Put(s.tx, run.ID(), run)
			}
		case declared.Overlap == core.OverlapSkip:
			return fmt.Sprintf("run %s had not ended", run.Run)
		case len(run.Attempts) == 0:
			return fmt.Sprintf("run %s still waits for the run before it", run.Run)
		}
	}
	return ""
}

// due creates the run for a scheduled time, unless it exists. It returns why it cannot.
func (s *step) due(svc *core.Service, declared *core.TaskSpec, at time.Time) (why string) {
	run := core.TaskRun{
		Format: core.Format, Service: svc.Name, Task: declared.Name, Run: strings.ToLower(at.UTC().Format("20060102T1504Z")),
		Revision: svc.Active, Due: at, State: core.TaskWaiting, Created: s.now,
	}
	run.Declare(declared)
	if chooseMember(s.tx, state.DeclaredName(s.tx, s.service), &run) != nil {
		return "no member was ready as " + run.On.Text()
	}
	if state.TaskRuns.Seq(s.tx, run.ID()) == 0 {
		state.TaskRuns.Put(s.tx, run.ID(), run)
	}
	return ""
}

// originOf returns the id of the log. A restore begins a new one.
func originOf(r state.Reader) (origin string) {
	var newest uint64
	for id := range state.Lineages.All(r) {
		if seq := state.Lineages.Seq(r, id); seq > newest {
			newest, origin = seq, id
		}
	}
	return origin
}
