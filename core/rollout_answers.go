package core

import (
	"fmt"
	"strings"
)

// Answers counts requests by what their clients have got. A TCP connection is one request. Each request is in Requests
// or in exactly one of Waiting, Abandoned, Cancelled and Unknown.
type Answers struct {
	Requests uint64 `json:"requests"` // those whose answer has begun, or that have failed
	Errors   uint64 `json:"errors"`   // those of Requests with a status of 5xx, or a transport error

	// Declined are those of Requests with a 3xx other than 304, with a 4xx, or with a TCP connection that the instance has
	// ended without a byte. This and the following fields exist since level 15.
	Declined  uint64 `json:"declined,omitempty"`
	Waiting   uint64 `json:"waiting,omitempty"`   // open, and without an answer
	Late      uint64 `json:"late,omitempty"`      // those of Waiting that may have waited for a second or longer
	Abandoned uint64 `json:"abandoned,omitempty"` // the client has left after a second without an answer
	Cancelled uint64 `json:"cancelled,omitempty"` // ended without an answer, but perhaps by no fault of the revision
	Unknown   uint64 `json:"unknown,omitempty"`   // open at a driver that does not count outcomes
}

// Plus returns the sum of two counts.
func (a Answers) Plus(b Answers) Answers {
	return Answers{
		Requests: a.Requests + b.Requests, Errors: a.Errors + b.Errors, Declined: a.Declined + b.Declined,
		Waiting: a.Waiting + b.Waiting, Late: a.Late + b.Late, Abandoned: a.Abandoned + b.Abandoned,
		Cancelled: a.Cancelled + b.Cancelled, Unknown: a.Unknown + b.Unknown,
	}
}

// Total returns the number of requests that clients have sent.
func (a Answers) Total() uint64 {
	return a.Requests + a.Waiting + a.Abandoned + a.Cancelled + a.Unknown
}

// Served returns the number of requests that have got what they asked for.
func (a Answers) Served() uint64 { return a.Requests - min(a.Requests, a.Errors+a.Declined) }

// UnservedText lists the requests that were not served: "80 abandoned by their clients, 9 still waiting".
func (a Answers) UnservedText() string {
	var parts []string
	add := func(n uint64, outcome string) {
		if n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, outcome))
		}
	}

	add(a.Errors, "failed")
	add(a.Declined, "declined with 3xx, 4xx or a closed connection")
	add(a.Abandoned, "abandoned by their clients")
	add(a.Cancelled, "ended without an answer")
	add(a.Waiting, "still waiting")
	add(a.Unknown, "still in flight")
	return strings.Join(parts, ", ")
}

// ComparedAnswers has the answers of both revisions of a rollout in the same period.
type ComparedAnswers struct {
	New Answers `json:"new,omitzero"`
	Old Answers `json:"old,omitzero"`
	// Age is the time from the first request of New until these numbers were read. Since level 15.
	Age Duration `json:"age,omitempty"`
	// AbandonedEarly is the part of New.Abandoned from the first seconds, which may be a warm-up. Since level 15.
	AbandonedEarly uint64 `json:"abandoned_early,omitempty"`
}

// RouteAnswers is what one data plane has counted at one route for a rollout. Since level 14.
type RouteAnswers struct {
	Rollout string          `json:"rollout"`        // its id
	Total   ComparedAnswers `json:"total,omitzero"` // since the new revision gets requests
	Step    int             `json:"step"`           // an index of Rollout.Steps
	InStep  ComparedAnswers `json:"in_step,omitzero"`
	// LatestOld has the last answers of the old revision. They may be from before the rollout.
	LatestOld Answers `json:"latest_old,omitzero"`
	// Returned has the first answers of the old revision after an automatic rollback. Since level 15.
	Returned Answers `json:"returned,omitzero"`
}

// Evidence says how the new revision of a rollout has answered its clients, on all nodes. Since level 14.
type Evidence struct {
	New Answers `json:"new"`
	// Old has the answers of the old revision with which New was compared.
	Old     Answers         `json:"old"`
	Concern EvidenceConcern `json:"concern,omitempty"`
	// Warning describes Concern for people, with the command that rolls back; empty: the rollout has acted itself.
	Warning string `json:"warning,omitempty"`
	// Silent is the number of data planes that have stopped reporting. New lacks their latest requests. Since level 15.
	Silent int `json:"silent,omitempty"`
}

// EvidenceConcern is what the answers of a new revision show; empty: nothing bad.
type EvidenceConcern string

// The concerns. A request that its client has abandoned counts like one that has failed.
const (
	ConcernMoreErrors EvidenceConcern = "more_errors" // clearly more requests fail than with the old revision
	ConcernBothFail   EvidenceConcern = "both_fail"   // at least half fail, and the old revision fails, too
	ConcernBroken     EvidenceConcern = "broken"      // at least half fail, and the old revision does not
	// ConcernFewerServed: many requests wait, are declined, or were not counted. The traffic may have changed.
	ConcernFewerServed EvidenceConcern = "fewer_served"
)

// Text continues a sentence about the new revision: "answered 600 requests, and none failed". It lists all outcomes
// if that sentence would hide clients that were not served.
func (e *Evidence) Text() string {
	a := e.New
	switch {
	case e.Silent > 0:
		return a.servedText() + "; the counts of some traffic targets are missing"
	case a.Total() == 0:
		return "answered no requests during the rollout"
	case !a.isTold():
		return a.servedText()
	case a.Errors == 0:
		return "answered " + countRequests(a.Requests) + ", and none failed"
	}
	return fmt.Sprintf("answered %s, and %d failed", countRequests(a.Requests), a.Errors)
}

func (a Answers) servedText() string {
	text := fmt.Sprintf("served %d of %s", a.Served(), countRequests(a.Total()))
	if a.Served() == a.Total() {
		return text
	}
	return text + " (" + a.UnservedText() + ")"
}

// isTold reports whether the numbers of answers and of errors tell what the clients have got. Under load, some requests
// have always just begun.
func (a Answers) isTold() bool {
	unanswered := a.Late + a.Abandoned + a.Cancelled + a.Unknown
	return a.Requests > 0 && unanswered == 0 && a.Declined <= a.Served()
}

func countRequests(n uint64) string {
	if n == 1 {
		return "1 request"
	}
	return fmt.Sprintf("%d requests", n)
}

// CountsAnswers reports whether the rollout is in a step in which clients reach its new revision: a canary step, the
// switch or the rolling step, or the bake.
func (r *Rollout) CountsAnswers() bool { return r.Phase >= RolloutCanary && r.Phase <= RolloutBaking }
