package core

import (
	"slices"
	"time"
)

// The kinds of objects that automatic scaling uses, both by service name.
const (
	KindScaling  Kind = "scaling"        // Scaling, written by the operator's verbs
	KindDecision Kind = "scale_decision" // ScaleDecision, written by the leader's loop
)

// ScaleSpec declares automatic scaling. It belongs to the service and not to its revisions, so a change replaces no
// instance.
type ScaleSpec struct {
	Min       int             `json:"min"` // 0: the first request waits for an instance
	Max       int             `json:"max"`
	Hold      *Hold           `json:"hold,omitempty"` // of requests that wait for the first instance; nil: DefaultHold
	Mode      ScaleMode       `json:"mode"`
	Targets   []ScaleTarget   `json:"targets,omitempty"`   // sorted by name; the one that needs most instances decides
	Steps     []ScaleStep     `json:"steps,omitempty"`     // sorted by name
	Schedules []ScaleSchedule `json:"schedules,omitempty"` // sorted by name
	// deviation of the load from its target that causes no change; default 0.1
	Tolerance float64   `json:"tolerance"`
	Out       ScalePace `json:"out"`
	In        ScalePace `json:"in"`
	// WarmUp is the time for which the load of a new instance does not count. 0: the time in which instances of the
	// service have become healthy.
	WarmUp Duration `json:"warm_up,omitempty"`
}

// DefaultHold is for requests that wait for the first instance: longer than most programs take to start.
var DefaultHold = Hold{Requests: 1000, Timeout: Duration(time.Minute)}

// CanBeEmpty reports whether the service may scale to zero instances, now or by a schedule.
func (s *ScaleSpec) CanBeEmpty() bool {
	return s.Mode == ScaleActs &&
		(s.Min == 0 || slices.ContainsFunc(s.Schedules, func(t ScaleSchedule) bool {
			return t.Min != nil && *t.Min == 0 || t.Max != nil && *t.Max == 0
		}))
}

// ScaleMode determines whether decisions are applied.
type ScaleMode string

// The modes.
const (
	ScaleActs     ScaleMode = "act"     // they change the count
	ScaleObserves ScaleMode = "observe" // they are only recorded
)

// ScaleMeasure is what a target or step measures.
type ScaleMeasure string

// The measures. Instar measures all of them except the query itself.
const (
	MeasureCPU      ScaleMeasure = "cpu"       // share of the instance's limit, without one of a core
	MeasureMemory   ScaleMeasure = "memory"    // share of the instance's limit
	MeasureRequests ScaleMeasure = "requests"  // a second
	MeasureInFlight ScaleMeasure = "in_flight" // requests, or connections
	MeasureLatency  ScaleMeasure = "latency"   // seconds that 99 of 100 requests stay under
	MeasureQuery    ScaleMeasure = "query"     // of a metrics driver
)

// Measured is a quantity that targets and steps compare.
type Measured struct {
	Measure ScaleMeasure `json:"measure"`
	Query   string       `json:"query,omitempty"`  // of measure query; returns one number for the whole service
	Source  string       `json:"source,omitempty"` // of measure query: the metrics target that answers; empty: any
	// Average: the result of the query is the load of one instance, not the sum of all.
	Average bool `json:"average,omitempty"`
}

// ScaleTarget requests the number of instances at which the load of each one is Value.
type ScaleTarget struct {
	Name string `json:"name"`
	Measured
	Value float64 `json:"value"` // for each instance, more than 0
}

// ScaleStep changes the count by a fixed amount while the load of each instance is beyond a threshold.
type ScaleStep struct {
	Name string `json:"name"`
	Measured
	Above  *float64 `json:"above,omitempty"` // one of the two
	Below  *float64 `json:"below,omitempty"`
	Change Bound    `json:"change"` // how many instances are added, or removed with Below
}

// ScaleSchedule sets other limits at certain times of the week.
type ScaleSchedule struct {
	Name string `json:"name"`
	From string `json:"from"` // "Mon-Fri 07:45"
	To   string `json:"to"`   // "Mon-Fri 18:00"
	Zone string `json:"zone"` // of the IANA database: "Europe/Berlin"; default UTC
	Min  *int   `json:"min,omitempty"`
	Max  *int   `json:"max,omitempty"`
}

// ScalePace limits how fast the count changes in one direction.
type ScalePace struct {
	// Window is the stabilization window: the count changes only as far as all samples within it ask for. Default 0
	// out, 5m in.
	Window Duration `json:"window"`
	// Most is by how much the count may change within Every. The greatest bound applies. Default 4 and 100% out, 100% in.
	Most  []Bound  `json:"most"`
	Every Duration `json:"every"` // default 15s
}

// Scaling is the automatic scaling of a service, and its override by an operator.
type Scaling struct {
	Format   int            `json:"format"`
	Service  string         `json:"service"`
	Spec     ScaleSpec      `json:"spec"`
	Override *ScaleOverride `json:"override,omitempty"`
	Since    time.Time      `json:"since"` // when Spec was declared
}

// ScaleOverride suspends automatic scaling for some time.
type ScaleOverride struct {
	Count  *int      `json:"count,omitempty"` // the count during that time; nil: it stays the same
	Since  time.Time `json:"since"`
	Until  time.Time `json:"until"`
	By     string    `json:"by"`
	Reason string    `json:"reason,omitempty"`
}

// ScaleDecision is the number of instances that a service should have, with the reason. Decisions that change the count
// are stored, and can be computed again from their own data.
type ScaleDecision struct {
	Format  int       `json:"format"`
	Service string    `json:"service"`
	At      time.Time `json:"at"`
	Mode    ScaleMode `json:"mode"`
	From    int       `json:"from"` // the count before
	To      int       `json:"to"`   // and after; the same if nothing changes
	// Wanted is the count for the load, before Limits.
	Wanted   int            `json:"wanted"`
	Readings []ScaleReading `json:"readings,omitempty"` // of each target and step
	Limits   []ScaleLimit   `json:"limits,omitempty"`   // why To differs from Wanted, in the order in which they applied
	Victims  []string       `json:"victims,omitempty"`  // the instances that drain
	// Start is the time in which instances have become healthy. The first request after scaling to zero waits for this
	// time. 0: unknown.
	Start Duration `json:"start,omitempty"`
	// Basis has the rest of the decision's input.
	Basis *ScaleBasis `json:"basis,omitempty"`
	// Text describes the decision in a sentence.
	Text string `json:"text"`
}

// ScaleReading is the measured load for a target or step.
type ScaleReading struct {
	Name      string  `json:"name"`
	Load      float64 `json:"load"`      // of all instances that count together
	Value     float64 `json:"value"`     // declared for each
	Instances int     `json:"instances"` // that Load is of
	Missing   int     `json:"missing,omitempty"`
	Wants     int     `json:"wants"`
	// Starting instances are not warmed up. Their StartingLoad counts only when the count would decrease.
	Starting     int     `json:"starting,omitempty"`
	StartingLoad float64 `json:"starting_load,omitempty"`
	// Idle: no request arrived, and none was in flight.
	Idle bool `json:"idle,omitempty"`
	// Busy: the load is 0, but requests arrived or were in flight.
	Busy bool `json:"busy,omitempty"`
	// Partial is the reason why the load may be greater than measured: "n3 did not answer". Then the count does not
	// decrease.
	Partial string `json:"partial,omitempty"`
	// Failure is the reason why the load is unknown. Then the count does not decrease.
	Failure string `json:"failure,omitempty"`
	// Note explains the load of the measure fit.
	Note string `json:"note,omitempty"`
	// OutAbove and InBelow are the loads per instance above and below which the count would change; 0: none.
	OutAbove float64 `json:"out_above,omitempty"`
	InBelow  float64 `json:"in_below,omitempty"`
}

// ScaleBound names what limits a decision.
type ScaleBound string

// What limits decisions.
const (
	BoundTolerance ScaleBound = "tolerance" // the load is near its target
	BoundMissing   ScaleBound = "missing"   // data is missing, so the count does not decrease
	BoundWindow    ScaleBound = "window"
	BoundPace      ScaleBound = "pace"
	BoundMin       ScaleBound = "min"
	BoundMax       ScaleBound = "max"
	BoundRoom      ScaleBound = "room"
	BoundRollout   ScaleBound = "rollout" // the count does not decrease during a rollout
	BoundOverride  ScaleBound = "override"
	BoundWaiting   ScaleBound = "waiting" // requests wait for the first instance
)

// ScaleLimit is one limit that changed the count.
type ScaleLimit struct {
	By    ScaleBound `json:"by"`
	To    int        `json:"to"`             // the count after this limit
	Until time.Time  `json:"until,omitzero"` // when the limit ends
	Note  string     `json:"note,omitempty"` // details: "cpu on n2, n3"
}

// ScaleBasis is the input of a decision, without its readings.
type ScaleBasis struct {
	Spec     ScaleSpec      `json:"spec"`
	Override *ScaleOverride `json:"override,omitempty"`
	// Least is the smallest count for the load within the window of Out, and Most the greatest within that of In. nil:
	// the window has no samples.
	Least *ScalePast `json:"least,omitempty"`
	Most  *ScalePast `json:"most,omitempty"`
	// Changes are the recent changes by automatic scaling, oldest first.
	Changes []ScaleChange `json:"changes,omitempty"`
	Rollout string        `json:"rollout,omitempty"` // the id of the rollout in progress
	Waiting bool          `json:"waiting,omitempty"` // requests wait for an instance
	Room    *ScaleRoom    `json:"room,omitempty"`    // nil: there is enough, or none was needed
}

// ScalePast is the count for the load at one time within a window.
type ScalePast struct {
	Wanted int       `json:"wanted"`
	Until  time.Time `json:"until"` // when that time leaves the window
}

// ScaleChange is a change of the count.
type ScaleChange struct {
	At time.Time `json:"at"`
	By int       `json:"by"` // the difference; negative if the count decreased
}

// ScaleRoom is the number of additional instances that have room.
type ScaleRoom struct {
	Instances int    `json:"instances"`
	Lacks     string `json:"lacks,omitempty"` // the missing resources: "cpu on n2, n3"
}
