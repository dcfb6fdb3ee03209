package planning

import (
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/state"
)

// evaluator keeps the compiled policies between the steps of rollouts.
var evaluator compliance.Evaluator

// forbidsOf returns rollout.View.Forbids. Policies are evaluated in the transaction of each step, so no switch
// overtakes a finding.
func forbidsOf(r state.Reader, v *rollout.View) func(time.Time) string {
	current := v.Rollout
	if current == nil || current.Kind == core.RolloutRollback || current.Phase > core.RolloutSwitching {
		return nil
	}
	// A violation that the old revision has, too, is no reason to keep that one if the rollout is a patch, keeps the
	// artifact, or serves already.
	from, to := v.Specs[current.From], v.Specs[current.To]
	keepsArtifact := from != nil && to != nil && from.Artifact.Digest == to.Artifact.Digest
	lenient := keepsArtifact || current.Author == patch.Principal || current.Phase == core.RolloutSwitching
	return func(now time.Time) string {
		verdict, forbidden := evaluator.EvaluateRollout(r, current, lenient, now)
		if !forbidden {
			return ""
		}
		return fmt.Sprintf(
			"revision %d must not start any more: %s. To deploy it anyway: instar policy except %s %s -for 24h -reason TEXT",
			current.To, verdict.Sentence(), verdict.Policy, current.Service)
	}
}

// isFromBlocked returns rollout.View.FromBlocked.
func isFromBlocked(r state.Reader, v *rollout.View) bool {
	if v.Rollout == nil || v.Rollout.Phase.Over() || v.Specs[v.Rollout.From] == nil {
		return false
	}
	from := v.Specs[v.Rollout.From]
	_, blocked := state.Blocked.Get(r, core.BillID(from.Compute.Driver, from.Artifact.Digest))
	return blocked
}
