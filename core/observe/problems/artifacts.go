package problems

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/observe/hosts"
	"github.com/instarhq/instar/core/state"
)

// artifactRisks names the services whose artifact has fewer than two copies because nodes cannot get it. A copy that is
// in progress is no problem.
func artifactRisks(v *state.View, reports []hosts.Report) (out []core.Risk) {
	for name, svc := range state.Services.All(v) {
		spec := activeSpec(v, &svc)
		var nodes []string
		var reason string
		for i := range reports {
			if why, has := reports[i].Uncopied[spec.Artifact.Digest]; has {
				nodes, reason = append(nodes, reports[i].Usage.Node), why
			}
		}
		if len(nodes) == 0 || len(state.ArtifactKeepers(v, spec.Compute.Driver))-len(nodes) >= 2 {
			continue
		}
		out = append(out, serviceRisk(name, core.ProblemArtifactCopies, core.SeverityWarning,
			core.Hintf("make its source available to these nodes, or apply the service with -upload"),
			"the artifact of %s has no copy on %s: %s", name, listSome(nodes), reason))
	}
	return out
}
