package rollout

import (
	"slices"
	"strings"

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
	// After the switch, a failure is stored in AbortAsked, too.
	byItself := failed.AbortAsked == "" ||
		!failed.SwitchedAt.IsZero() && !strings.Contains(failed.AbortAsked, " requested by ")
	return byItself && strings.HasPrefix(r.AbortAsked, "service "+failed.Service+" of environment ")
}
