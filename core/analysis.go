package core

import "time"

// KindVerdict is the kind of a Verdict, by the id of its rollout.
const KindVerdict Kind = "verdict"

// AnalysisSpec declares how a rollout compares the new revision with the old one. The limits are relative to the old
// revision. A negative limit means that the measure is not compared.
type AnalysisSpec struct {
	Errors  float64 `json:"errors"`  // by how much the share of failed requests may be greater; default 0.005
	Latency float64 `json:"latency"` // by how much half of the requests, and 99 % of them, may take longer; default 0.2
	CPU     float64 `json:"cpu"`     // by how much a request may use more CPU time; default 0.3
	// Requests is how many the new revision must have answered before a step can end; default 100.
	Requests    int             `json:"requests"`
	WithoutData WithoutData     `json:"without_data"`
	Queries     []AnalysisQuery `json:"queries,omitempty"` // sorted by name
}

// WithoutData says what a rollout does if a step should end and its measurements are missing, old or too few.
type WithoutData string

// What a rollout can do without data.
const (
	WithoutDataWaits     WithoutData = "wait"      // until there are enough
	WithoutDataPauses    WithoutData = "pause"     // until an operator decides
	WithoutDataRollsBack WithoutData = "roll_back" // at once
)

// AnalysisQuery is a query of a metrics driver whose result has a limit.
type AnalysisQuery struct {
	Name   string   `json:"name"`
	Query  string   `json:"query"`            // $revision and $previous stand for the two revisions
	Source string   `json:"source,omitempty"` // the metrics target that answers; empty: any
	Above  *float64 `json:"above,omitempty"`  // a greater result is a failure
	Below  *float64 `json:"below,omitempty"`  // a smaller result is a failure
}

// Outcome is the result of an analysis.
type Outcome string

// The outcomes of an analysis.
const (
	OutcomePass         Outcome = "pass"
	OutcomeFail         Outcome = "fail"
	OutcomeInconclusive Outcome = "inconclusive" // measurements are missing, old or too few
	OutcomeError        Outcome = "error"        // measurements could not be read
)

// Verdict is the result of the analysis of a rollout's current step. The leader's loop over rollouts with an analysis
// writes it; the planner reads it.
type Verdict struct {
	Format  int       `json:"format"`
	Service string    `json:"service"`
	Rollout string    `json:"rollout"`
	Step    int       `json:"step"`  // index in Rollout.Steps
	Since   time.Time `json:"since"` // when the step began
	At      time.Time `json:"at"`    // the time of the newest measurement that it considers
	Outcome Outcome   `json:"outcome"`
	// Text is the result in a sentence: "p99 of revision 7 is 412 ms, of revision 6 38 ms (limit +20 %), 1,204 and 3,611
	// requests".
	Text        string       `json:"text"`
	Comparisons []Comparison `json:"comparisons,omitempty"`
}

// Comparison is one measure of both revisions, or the result of a query.
type Comparison struct {
	Name string `json:"name"` // errors, p50, p99, cpu, or the name of a query
	// New and Old are the values of the two revisions: a share of the requests, or seconds for each request. Old is nil
	// for a query.
	New *float64 `json:"new,omitempty"`
	Old *float64 `json:"old,omitempty"`
	// Limit is the value of the new revision that is still accepted.
	Limit *float64 `json:"limit,omitempty"`
	// NewRequests and OldRequests are how many requests were measured.
	NewRequests int64   `json:"new_requests,omitempty"`
	OldRequests int64   `json:"old_requests,omitempty"`
	Outcome     Outcome `json:"outcome"`
	Text        string  `json:"text"`
}
