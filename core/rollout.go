package core

import (
	"fmt"
	"slices"
	"time"
)

// Rollout takes one service from a revision to another. It is stored under RolloutID.
type Rollout struct {
	Format  int          `json:"format"`
	Service string       `json:"service"`
	Number  int          `json:"number"` // from 1, per service
	Kind    RolloutKind  `json:"kind"`
	From    int          `json:"from"` // 0: the service had no active revision
	To      int          `json:"to"`
	Phase   RolloutPhase `json:"phase"`
	Started time.Time    `json:"started"`
	PhaseAt time.Time    `json:"phase_at"` // when Phase was entered
	// progress deadline of provisioning and verifying; of a rolling one's present step
	Deadline time.Time `json:"deadline,omitzero"`
	// SwitchedAt is when the traffic was switched, and ConfirmedAt when every reachable traffic target had confirmed that.
	SwitchedAt  time.Time `json:"switched_at,omitzero"`
	ConfirmedAt time.Time `json:"confirmed_at,omitzero"`
	EndedAt     time.Time `json:"ended_at,omitzero"`
	// Reason is why it began ("apply", "rollback asked for by local:root"). Failure is why it did not succeed, with
	// output of the instances.
	Reason  string   `json:"reason,omitempty"`
	Failure *Failure `json:"failure,omitempty"`
	// Request has the facts of Reason; nil: an older leader has written the rollout, see EffectiveRequest.
	Request *RolloutRequest `json:"request,omitempty"`
	// FromCount is the count of From: the service's count before the rollout, which it gets back if the rollout does
	// not succeed.
	FromCount int `json:"from_count,omitempty"`
	// FromFailed: From has never ended a bake well, and is known to fail. Older members ignore it.
	FromFailed bool `json:"from_failed,omitempty"`
	// LastGood is the last revision that has ended its bake without failing, if that is not From; 0: it is From, or there
	// is none. Since level 15.
	LastGood int `json:"last_good,omitempty"`
	// Backoff delays replacements of the revision that is not active: To before the switch, From after it.
	Backoff *Backoff `json:"backoff,omitempty"`
	// Repeats counts how often instances of To ended in the same way before the switch; nil: never.
	Repeats *Repeats `json:"repeats,omitempty"`
	// AbortAsked makes the planner roll back at the next step. Abort has its facts, unless an older leader has written
	// the rollout: see EffectiveAbort.
	AbortAsked string        `json:"abort_asked,omitempty"`
	Abort      *RolloutAbort `json:"abort,omitempty"`
	// Suspended says which shutdown of a machine keeps the rollout in its step; empty: none. Since level 9.
	Suspended string `json:"suspended,omitempty"`
	// Steps are the steps of the rollout, in order. Rollouts of older versions may have none: see CompileSteps.
	Steps []Step `json:"steps,omitempty"`
	// Rolling has the limits for steps that replace instances a few at a time; nil: there are no such steps.
	Rolling *Rolling `json:"rolling,omitempty"`
	// Recreate: all instances of other revisions end before the first one of To starts. Requests wait meanwhile. Since
	// level 5.
	Recreate bool `json:"recreate,omitempty"`
	// Canary is the progress in the steps in which both revisions serve; nil: none of them has started. Since level 6.
	Canary *Canary `json:"canary,omitempty"`
	// Environment is set if the rollout switches together with those of other services. Since level 6.
	Environment *EnvironmentRollout `json:"environment,omitempty"`
	// Author is the principal that has applied the revision; empty: unknown. Approvals are the decisions of people,
	// oldest first. Since level 6.
	Author    string     `json:"author,omitempty"`
	Approvals []Approval `json:"approvals,omitempty"`
	// Verdicts are the results of the analyses that ended steps, oldest first. Since level 6.
	Verdicts []Verdict `json:"verdicts,omitempty"`
	// Evidence has the answers of To up to the last change of the rollout; nil: none are counted. Since level 14.
	Evidence *Evidence `json:"evidence,omitempty"`
	// Return is set if the rollout has taken its revision back by itself, after clients had reached it. Since level 15.
	Return *RolloutReturn `json:"return,omitempty"`
	// Others are the revisions that served beside From when this began, because it superseded a rolling rollout
	// that was under way. Sorted.
	Others []int `json:"others,omitempty"`
	// History is every phase entered, oldest first.
	History []PhaseEntry `json:"history,omitempty"`
}

// ServeToo returns the revisions that get requests beside the service's active one during the rollout, sorted.
func (r *Rollout) ServeToo() []int {
	var all []int
	switch {
	case r.Phase < RolloutSwitching, r.Phase == RolloutRollingBack && r.SwitchedAt.IsZero():
		all = slices.Clone(r.Others)
	case !r.Current().Replace:
	case r.Phase == RolloutSwitching:
		all = append(slices.Clone(r.Others), r.From)
	default:
		all = append(slices.Clone(r.Others), r.To)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// GoesOn reports whether the rollout went to a revision that served already, because it superseded a rolling one
// half-way. Then that revision was not verified again.
func (r *Rollout) GoesOn() bool { return len(r.History) > 0 && r.History[0].Phase == RolloutSwitching }

// KeepsWarm reports whether From has instances that are worth a rollback while the rollout is retiring.
func (r *Rollout) KeepsWarm() bool { return r.FromCount > 0 && !r.FromFailed }

// LastNote returns why the rollout has entered its current phase; empty: unknown.
func (r *Rollout) LastNote() string {
	if len(r.History) == 0 {
		return ""
	}
	return r.History[len(r.History)-1].Note
}

// LeadsTo returns the revision that will have the traffic at the end of the rollout, if nothing fails from now on. The
// result has no meaning for a superseded rollout.
func (r *Rollout) LeadsTo() int {
	switch {
	case r.Phase.Good():
		return r.To
	case r.Phase == RolloutRollingBack, r.Phase == RolloutRolledBack:
		return r.From
	case r.Phase == RolloutFailed && r.SwitchedAt.IsZero(), !r.Phase.Over() && r.AbortAsked != "":
		return r.From
	}
	return r.To
}

// Reached reports whether the rollout has ended with a revision that serves; 0: none.
func (r *Rollout) Reached(revision int) bool {
	switch r.Phase {
	case RolloutRetiring, RolloutSucceeded:
		return r.To == revision
	case RolloutRolledBack, RolloutFailed:
		return r.From == revision && r.LeadsTo() == revision
	}
	return false
}

// Rolling has the limits within which instances are replaced a few at a time, and the progress.
type Rolling struct {
	MaxSurge       Bound `json:"max_surge,omitempty"`
	MaxUnavailable Bound `json:"max_unavailable,omitempty"`
	// Made is the greatest number of instances of To so far, and Joined the greatest number of healthy ones.
	Made   int `json:"made,omitempty"`
	Joined int `json:"joined,omitempty"`
}

// Canary is the progress of a rollout that gives the new revision a part of the requests first.
type Canary struct {
	Step int `json:"step"` // index of the current step in Rollout.Steps
	// Since is when every reachable traffic target had the weight of the step; zero: not yet.
	Since time.Time `json:"since,omitzero"`
	// Paused says who keeps the rollout in the step; empty: the step ends as declared. Older leaders store no PauseCause.
	Paused     string     `json:"paused,omitempty"`
	PauseCause PauseCause `json:"pause_cause,omitempty"`
	// Promoted is the principal who ended the step early; empty: the step has its declared duration.
	Promoted string `json:"promoted,omitempty"`
	// Full: Promoted holds for all steps that are left, too.
	Full bool `json:"full,omitempty"`
}

// Repeats is how often in a row instances have ended in the same way; those that end together count once.
type Repeats struct {
	How   string    `json:"how"` // "exited with status 1"
	Count int       `json:"count"`
	Since time.Time `json:"since"` // when the first one ended
}

// PhaseEntry is one line of a rollout's history.
type PhaseEntry struct {
	Phase RolloutPhase `json:"phase"`
	At    time.Time    `json:"at"`
	Note  string       `json:"note,omitempty"`
}

// RolloutID is the id of a rollout object: "web/2".
func RolloutID(service string, number int) string { return fmt.Sprintf("%s/%d", service, number) }

// ID is the object's id.
func (r *Rollout) ID() string { return RolloutID(r.Service, r.Number) }

// RolloutKind is the purpose of a rollout.
type RolloutKind string

// The kinds of rollouts.
const (
	RolloutDeploy   RolloutKind = "deploy"
	RolloutRollback RolloutKind = "rollback" // skips smoke checks and analysis, never health
)

// RolloutPhase is the phase of a rollout. Numbers have gaps and only grow.
type RolloutPhase int

// The phases of a rollout.
const (
	RolloutProvisioning RolloutPhase = 10 // instances of To are created; rolling: the first batch
	RolloutVerifying    RolloutPhase = 20 // they become healthy, then smoke checks run through the preview
	RolloutApproving    RolloutPhase = 30
	RolloutCanary       RolloutPhase = 35 // the new revision gets a part of the requests; since level 6
	RolloutSwitching    RolloutPhase = 40 // routes written, not yet confirmed by every traffic node; rolling: both serve
	RolloutBaking       RolloutPhase = 50 // green serves, blue is warm at full size
	RolloutRetiring     RolloutPhase = 60 // complete for the user; blue stays warm until keep_previous is over
	RolloutSucceeded    RolloutPhase = 70
	RolloutRollingBack  RolloutPhase = 80 // From gets the traffic again; not confirmed yet
	RolloutRolledBack   RolloutPhase = 90
	// it never switched; or a first revision failed in its bake, and continues to serve
	RolloutFailed     RolloutPhase = 100
	RolloutSuperseded RolloutPhase = 110
)

var rolloutPhases = phaseNames[RolloutPhase]{
	RolloutProvisioning: "provisioning", RolloutVerifying: "verifying", RolloutApproving: "approving",
	RolloutCanary: "canary", RolloutSwitching: "switching", RolloutBaking: "baking", RolloutRetiring: "retiring",
	RolloutSucceeded: "succeeded", RolloutRollingBack: "rolling_back", RolloutRolledBack: "rolled_back",
	RolloutFailed: "failed", RolloutSuperseded: "superseded",
}

// String is the phase's name.
func (p RolloutPhase) String() string { return rolloutPhases.name(p) }

// MarshalText implements encoding.TextMarshaler.
func (p RolloutPhase) MarshalText() ([]byte, error) { return rolloutPhases.marshal(p) }

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *RolloutPhase) UnmarshalText(text []byte) error { return rolloutPhases.unmarshal(text, p) }

// Over reports whether the rollout has ended.
func (p RolloutPhase) Over() bool {
	return p == RolloutSucceeded || p == RolloutRolledBack || p == RolloutFailed || p == RolloutSuperseded
}

// Done reports whether the rollout is complete for the user: it has ended, or only the old revision is still warm.
func (p RolloutPhase) Done() bool { return p == RolloutRetiring || p.Over() }

// Good reports whether the new revision has taken over.
func (p RolloutPhase) Good() bool { return p == RolloutRetiring || p == RolloutSucceeded }
