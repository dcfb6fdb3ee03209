package core

import (
	"fmt"
	"strings"
	"time"
)

// BackupDrillRequest says what a drill restores and starts in a sandbox.
type BackupDrillRequest struct {
	Services []string `json:"services,omitempty" maxItems:"1000" doc:"Those that they need are added; default: all"`
	From     string   `json:"from,omitempty" maxLength:"63" doc:"The name of a backup, or a time in RFC 3339; default: the newest"`
}

// TaskInDrill is the moment of tasks that check the restored data in a drill. Since level 11.
const TaskInDrill TaskMoment = "drill"

// DrillTasks returns the names of the tasks that a drill runs, in their order.
func (s *Spec) DrillTasks() (names []string) {
	for i := range s.Tasks {
		if s.Tasks[i].When == TaskInDrill {
			names = append(names, s.Tasks[i].Name)
		}
	}
	return names
}

// DrillOutcome is the verdict of a drill about a service.
type DrillOutcome string

// The outcomes.
const (
	DrillPassed   DrillOutcome = "passed"  // it is healthy, and its smoke checks and its tasks for drills succeed
	DrillStarted  DrillOutcome = "started" // the same, but it has no such task
	DrillFailed   DrillOutcome = "failed"
	DrillUntested DrillOutcome = "untested"
)

// IsGood reports whether the service has served.
func (o DrillOutcome) IsGood() bool { return o == DrillPassed || o == DrillStarted }

// Text describes the outcome for people.
func (o DrillOutcome) Text() string {
	switch o {
	case DrillStarted:
		return "started, data not checked"
	case DrillUntested:
		return "not tested"
	}
	return string(o)
}

// ServiceDrill is the result of a drill for one service.
type ServiceDrill struct {
	Service  string       `json:"service"`
	Revision int          `json:"revision,omitempty"`
	Outcome  DrillOutcome `json:"outcome"`
	// DataAge is the age of its oldest volume when the drill began; 0: it has no data.
	DataAge Duration `json:"data_age,omitempty"`
	// ServedAfter is the time from the beginning of the restore until it was healthy; 0: it never was.
	ServedAfter Duration `json:"served_after,omitempty"`
	Failure     *Failure `json:"failure,omitempty"` // why it has failed, or was not tested
	Notes       []string `json:"notes,omitempty"`   // what was different from production
}

// Text describes the result in one line, without the name of the service.
func (d *ServiceDrill) Text() string {
	parts := []string{d.Outcome.Text()}
	if d.Failure != nil {
		parts[0] += ": " + d.Failure.Message
	}
	if d.DataAge > 0 {
		parts = append(parts, fmt.Sprintf("the data was %s old", d.DataAge))
	}
	if d.ServedAfter > 0 {
		parts = append(parts, fmt.Sprintf("it served after %s", d.ServedAfter))
	}
	return strings.Join(append(parts, d.Notes...), "; ")
}

// DrillReport is the result of a drill or of a rehearsal.
type DrillReport struct {
	Backup   string         `json:"backup,omitempty"`
	Taken    time.Time      `json:"taken,omitzero"`     // when that began
	Restore  Duration       `json:"restore,omitempty"`  // the time until the state and all data were fetched
	Services []ServiceDrill `json:"services,omitempty"` // sorted by name; in a rehearsal, before the change
	Failure  string         `json:"failure,omitempty"`  // of the drill as a whole
	// Change and Rollback are the steps of a rehearsal; nil: it has not come so far, or there was nothing to roll back.
	Change   *RehearsalStep `json:"change,omitempty"`
	Rollback *RehearsalStep `json:"rollback,omitempty"`
}

// RehearsalStep is the result of rollouts in a sandbox, and of the checks after them.
type RehearsalStep struct {
	Took     Duration       `json:"took,omitempty"` // of the rollouts with their tasks
	Services []ServiceDrill `json:"services,omitempty"`
}

// LastDrill is what the cluster knows from the drills of a service.
type LastDrill struct {
	ServiceDrill           // without the output of programs, which the job has
	At           time.Time `json:"at"`
	Backup       string    `json:"backup,omitempty"`
	Good         time.Time `json:"good,omitzero"`         // when it last had a good outcome
	GoodBackup   string    `json:"good_backup,omitempty"` // the backup of that outcome
}

// Fallback names the backup to restore instead of the one whose drill has failed. It is empty if there is none.
func (d *LastDrill) Fallback() string {
	if d.Outcome != DrillFailed || d.GoodBackup == d.Backup {
		return ""
	}
	return d.GoodBackup
}
