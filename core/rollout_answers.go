package core

import "fmt"

// Answers counts HTTP requests that have ended.
type Answers struct {
	Requests uint64 `json:"requests"`
	Errors   uint64 `json:"errors"` // those with a status of 5xx, or a transport error
}

// Plus returns the sum of two counts.
func (a Answers) Plus(b Answers) Answers {
	return Answers{Requests: a.Requests + b.Requests, Errors: a.Errors + b.Errors}
}

// ComparedAnswers has the answers of both revisions of a rollout in the same period.
type ComparedAnswers struct {
	New Answers `json:"new,omitzero"`
	Old Answers `json:"old,omitzero"`
}

// RouteAnswers is what one data plane has counted at one route for a rollout. Since level 14.
type RouteAnswers struct {
	Rollout string          `json:"rollout"`        // its id
	Total   ComparedAnswers `json:"total,omitzero"` // since the new revision gets requests
	Step    int             `json:"step"`           // an index of Rollout.Steps
	InStep  ComparedAnswers `json:"in_step,omitzero"`
	// LatestOld has the last answers of the old revision. They may be from before the rollout.
	LatestOld Answers `json:"latest_old,omitzero"`
}

// Evidence says how the new revision of a rollout has answered its clients, on all nodes. Since level 14.
type Evidence struct {
	New Answers `json:"new"`
	// Old has the answers of the old revision with which New was compared.
	Old     Answers         `json:"old"`
	Concern EvidenceConcern `json:"concern,omitempty"`
	// Warning describes Concern for people, with the command that rolls back; empty: the rollout has acted itself.
	Warning string `json:"warning,omitempty"`
}

// EvidenceConcern is what the answers of a new revision show; empty: nothing bad.
type EvidenceConcern string

// The concerns.
const (
	ConcernMoreErrors EvidenceConcern = "more_errors" // clearly more requests fail than with the old revision
	ConcernBothFail   EvidenceConcern = "both_fail"   // at least half fail, and the old revision fails, too
	ConcernBroken     EvidenceConcern = "broken"      // at least half fail, and the old revision does not
)

// Text continues a sentence about the new revision: "answered 600 requests, and none failed".
func (e *Evidence) Text() string {
	requests := fmt.Sprintf("%d requests", e.New.Requests)
	if e.New.Requests == 1 {
		requests = "1 request"
	}

	switch {
	case e.New.Requests == 0:
		return "answered no requests during the rollout"
	case e.New.Errors == 0:
		return "answered " + requests + ", and none failed"
	}
	return fmt.Sprintf("answered %s, and %d failed", requests, e.New.Errors)
}

// CountsAnswers reports whether the rollout is in a step in which clients reach its new revision: a canary step, the
// switch or the rolling step, or the bake.
func (r *Rollout) CountsAnswers() bool { return r.Phase >= RolloutCanary && r.Phase <= RolloutBaking }
