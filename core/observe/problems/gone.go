package problems

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// endWithService has the problems whose facts outlive their service: in its volumes, in the last report of a dead node,
// or until a loop deletes them. Problems of what a deleted service has left, such as data, are not among them.
var endWithService = []core.ProblemCode{
	core.ProblemVolumeSource, core.ProblemWritesLost, core.ProblemPolicyViolated, core.ProblemPolicyBlocksScaling,
	core.ProblemExpiresSoon,
}

// withoutDeleted drops the problems that have ended with their service.
func withoutDeleted(v *state.View, risks []core.Risk) []core.Risk {
	return slices.DeleteFunc(risks, func(r core.Risk) bool {
		if r.Service == "" || !slices.Contains(endWithService, r.Code) {
			return false
		}
		return state.Services.Seq(v, r.Service) == 0 && state.EnsembleNamed(v, r.Service) == nil
	})
}

// isGone reports whether a node is not in the cluster any more. state.IsRemoved alone is not enough: the cluster
// forgets a removed member when its certificates have expired.
func isGone(v *state.View, node string) bool {
	return state.IsRemoved(v, node) || state.Nodes.Seq(v, node) == 0
}

// hasVolumes reports whether a service still has data of which a snapshot could be taken.
func hasVolumes(v *state.View, service string) bool {
	for _, vol := range state.Volumes.By(v, state.ByService, service) {
		if vol.Exists() {
			return true
		}
	}
	return false
}
