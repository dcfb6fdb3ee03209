package core

import "time"

// RolloutResult is the one verdict on a release. Everything that reports the end of a rollout reads it.
type RolloutResult string

// The results of a rollout.
const (
	ResultPending    RolloutResult = "pending"    // it is in progress
	ResultGood       RolloutResult = "good"       // the new revision serves, and nothing speaks against it
	ResultDoubtful   RolloutResult = "doubtful"   // it serves, and Evidence has a warning
	ResultBroken     RolloutResult = "broken"     // it has the traffic, although it fails
	ResultUndone     RolloutResult = "undone"     // it has never got the traffic, or has lost it again
	ResultSuperseded RolloutResult = "superseded" // another change has ended the rollout before its verdict
)

// Result returns the verdict on the rollout.
func (r *Rollout) Result() RolloutResult {
	switch {
	case !r.Phase.Done():
		return ResultPending
	case r.Phase == RolloutSuperseded:
		return ResultSuperseded
	case r.LeadsTo() != r.To:
		return ResultUndone
	case r.Phase == RolloutFailed, r.concern() == ConcernBroken:
		return ResultBroken
	case r.concern() != "":
		return ResultDoubtful
	}
	return ResultGood
}

// IsFailure reports whether the release has failed, whichever revision has the traffic now.
func (r RolloutResult) IsFailure() bool { return r == ResultBroken || r == ResultUndone }

// Warning says what speaks against a new revision that has kept the traffic, and how to roll back; empty: nothing.
func (r *Rollout) Warning() string {
	if r.Evidence == nil || r.LeadsTo() != r.To {
		return ""
	}
	return r.Evidence.Warning
}

// IsFailing reports whether at least half of the requests to the new revision have failed, whatever the cause is.
func (r *Rollout) IsFailing() bool {
	return r.concern() == ConcernBroken || r.concern() == ConcernBothFail
}

func (r *Rollout) concern() EvidenceConcern {
	if r.Evidence == nil {
		return ""
	}
	return r.Evidence.Concern
}

// RolloutReturn says how the old revision has done after a rollout has given the traffic back by itself. If it fails,
// too, the cause is probably not the release. Since level 15.
type RolloutReturn struct {
	State   ReturnState `json:"state"`
	Answers Answers     `json:"answers,omitzero"` // the first ones after the return
}

// ReturnState is what the time after an automatic rollback has shown.
type ReturnState string

// The states of a return.
const (
	ReturnWatched ReturnState = "watched" // it is not known yet
	ReturnWorks   ReturnState = "works"
	ReturnFails   ReturnState = "fails"
	ReturnUnknown ReturnState = "unknown" // the old revision has got too few requests
)

// ReturnWatch is the longest time after the end of a rollout in which its return is watched.
const ReturnWatch = time.Minute

// WatchesReturn reports whether the old revision has the traffic again, and is still being judged. Only the newest
// rollout of a service is watched; an earlier one may keep this state for ever.
func (r *Rollout) WatchesReturn() bool {
	hasReturned := r.Phase >= RolloutRollingBack && r.Phase <= RolloutFailed
	return hasReturned && r.Return != nil && r.Return.State == ReturnWatched
}

// HasMetOutage reports whether the rollout was taken back, and the old revision has failed afterwards, too.
func (r *Rollout) HasMetOutage() bool { return r.Return != nil && r.Return.State == ReturnFails }
