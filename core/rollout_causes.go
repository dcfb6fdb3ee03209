package core

// RolloutRequest says what has begun a rollout.
type RolloutRequest struct {
	Action RolloutAction `json:"action"`
	// By is the principal, and Reason the first line of the reason that it gave. An apply without a reason has neither.
	By     string `json:"by,omitempty"`
	Reason string `json:"reason,omitempty"`
}

// RolloutAction is the kind of a RolloutRequest. Later versions add more.
type RolloutAction string

// The actions that begin rollouts.
const (
	RolloutForApply    RolloutAction = "apply"
	RolloutForRollback RolloutAction = "rollback"
	RolloutForRenewal  RolloutAction = "renewal" // the instances have reached max_age, and a newer artifact exists
	RolloutForOther    RolloutAction = "other"   // Rollout.Reason describes it
)

// Text returns the Reason of the rollout. In this form, the API hides author and reason from callers who may not read
// the audit log, wherever the text is repeated.
func (r RolloutRequest) Text() string {
	text := string(r.Action)
	if r.By != "" {
		text += " requested by " + r.By
	}
	if r.Reason != "" {
		text += ": " + r.Reason
	}
	return text
}

// RolloutAbort says why a rollout must end early.
type RolloutAbort struct {
	Cause AbortCause `json:"cause"`
	// Service is the other service of the environment whose rollout has ended this one.
	Service string `json:"service,omitempty"`
}

// AbortCause is the kind of a RolloutAbort. Later versions add more.
type AbortCause string

// The causes of aborts.
const (
	AbortedByOperator      AbortCause = "operator" // by an abort, a rollback, or an apply of the active revision
	AbortedByFailure       AbortCause = "failure"  // of the new revision
	AbortedWithEnvironment AbortCause = "environment"
	AbortedByShutdown      AbortCause = "shutdown" // of the only machine that can run the new revision
	AbortedByRestore       AbortCause = "restore"  // of the cluster
)

// AskAbort makes the planner end the rollout at its next step. text describes the cause.
func (r *Rollout) AskAbort(abort RolloutAbort, text string) {
	r.Abort = &abort
	r.AbortAsked = text
}

// PauseCause says who has paused a canary.
type PauseCause string

// The causes of pauses.
const (
	PausedByOperator PauseCause = "operator"
	PausedByAnalysis PauseCause = "analysis"
)
