package planning

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/vulnerabilities"
)

// mostScanFailures is after how many failures the content of an artifact counts as unknown.
const mostScanFailures = 3

// Contents returns the known vulnerabilities of an artifact, for a revision. Those that were accepted because a patch
// had failed count, because another replacement may be better.
func Contents(r state.Reader, rev *core.Revision, artifact core.Artifact, now time.Time) patch.Contents {
	id := core.BillID(rev.Spec.Compute.Driver, artifact.Digest)
	assessment, assessed := state.Assessments.Get(r, id)
	var counted []core.Triage
	for _, t := range state.Triages.All(r) {
		if t.Patch == "" {
			counted = append(counted, t)
		}
	}
	c := patch.Contents{
		Assessed: assessed, Open: vulnerabilities.DecisionsOf(counted, now).Open(rev.Service, assessment.Vulnerabilities),
		Unknown: assessment.Unknown,
	}
	if sbom, made := state.SBOMs.Get(r, id); made && !assessed &&
		(sbom.Failures >= mostScanFailures || sbom.Failure != "" && sbom.Again.IsZero()) {
		c.Failure = sbom.Failure
	}
	return c
}
