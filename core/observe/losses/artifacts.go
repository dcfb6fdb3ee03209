package losses

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// ofArtifacts names the services of whose image or artifact only this node has a verified copy.
func ofArtifacts(v *state.View, status *core.ClusterStatus, node string) (out []core.Risk) {
	for name, svc := range state.Services.All(v) {
		revision, _ := state.Revisions.Get(v, core.RevisionID(name, svc.Active))
		artifact := revision.Spec.Artifact
		if !slices.Equal(status.NodesWithCopy(artifact.Digest), []string{node}) {
			continue
		}
		risk := finding(core.LossArtifact, core.SeverityWarning,
			core.Hintf("`%s` names copies that fail; two nodes need the driver %s", core.Command("status"),
				revision.Spec.Compute.Driver),
			"service %s would lose the only verified copy of %s", name, artifact.Source)[0]
		risk.Service = name
		out = append(out, risk)
	}
	return out
}
