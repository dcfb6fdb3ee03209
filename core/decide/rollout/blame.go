package rollout

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// WasUndoneBy reports whether a rollout was undone only because another rollout of its environment has failed. It is
// false if an operator has aborted or rejected that one.
func WasUndoneBy(r, failed *core.Rollout) bool {
	if r.Environment == nil || failed.Environment == nil || r.Environment.ID() != failed.Environment.ID() {
		return false
	}
	if failed.Phase != core.RolloutFailed && failed.Phase != core.RolloutRolledBack {
		return false
	}
	if slices.ContainsFunc(failed.Approvals, func(a core.Approval) bool { return a.Rejected }) {
		return false
	}

	abort := r.EffectiveAbort()
	isTogether := abort != nil && abort.Cause == core.AbortedWithEnvironment && abort.Service == failed.Service
	return isTogether && hasFailedByItself(failed)
}

// hasFailedByItself reports whether a failed rollout has ended without the request of an operator.
func hasFailedByItself(r *core.Rollout) bool {
	abort := r.EffectiveAbort()
	if abort == nil {
		return true
	}

	// After the switch, a failure is stored as an abort, too.
	return !r.SwitchedAt.IsZero() && abort.Cause != core.AbortedByOperator
}
