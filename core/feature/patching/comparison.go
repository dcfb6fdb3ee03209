package patching

import (
	"context"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/vulnerabilities"
	"github.com/instarhq/instar/sdk/kit/english"
)

// comparisonPatience is how long one request waits for a comparison. Clients repeat it.
const comparisonPatience = 5 * time.Second

// scanPatience is the age of a revision after which patches do not wait for its scan any more.
const scanPatience = 30 * time.Minute

// awaitComparison waits until the newest advisories are compared with the artifacts and machines, and new artifacts
// with the advisories. A patch that is planned before would miss their vulnerabilities. If a scan or the comparison
// fails, the known ones can still be patched.
func (f *Feature) awaitComparison(ctx context.Context, request *core.PatchRequest) error {
	ctx, cancel := context.WithTimeout(ctx, comparisonPatience)
	defer cancel()

	for {
		view := f.State.View()
		awaited := f.awaitedFor(ctx, view, request)
		if awaited == "" || comparisonFailure(view) != nil || state.IsFrozen(view) {
			return nil
		}

		if f.State.Wait(ctx, view.Seq()+1) != nil {
			return core.Errorf(core.CodeUnavailable, "%s has not ended", awaited).
				WithObject(core.KindMatching, core.MatchingObject).WithHint("no patch was begun; try again in a moment")
		}
	}
}

// awaitedFor names what must end before a patch is planned; empty: nothing.
func (f *Feature) awaitedFor(ctx context.Context, r state.Reader, request *core.PatchRequest) string {
	if names := vulnerabilities.Uncompared(r); len(names) > 0 {
		return "the comparison with the advisories " + english.And(names)
	}
	if request.AllNodes || len(request.Nodes) > 0 {
		return ""
	}

	for _, name := range servicesOf(r, request) {
		rev, err := replaceable(r, name)
		if err == nil && admission.CheckMayPatch(r, identity.CallerOf(ctx), name) == nil && f.isBeingScanned(r, &rev) {
			return "the scan of service " + name
		}
	}
	return ""
}

func (f *Feature) isBeingScanned(r state.Reader, rev *core.Revision) bool {
	artifact := &rev.Spec.Artifact
	if artifact.Digest == "" || f.Now().Sub(rev.Created) > scanPatience {
		return false
	}

	id := core.BillID(rev.Spec.Compute.Driver, artifact.Digest)
	sbom, _ := state.SBOMs.Get(r, id)
	return sbom.Failure == "" && state.Assessments.Seq(r, id) == 0 && hasAdvisories(r)
}

func hasAdvisories(r state.Reader) bool {
	newest, _ := state.Matchings.Get(r, core.MatchingObject)
	return len(newest.Advisories) > 0
}

// comparisonFailure returns an error if new advisories cannot be compared.
func comparisonFailure(r state.Reader) error {
	newest, _ := state.Matchings.Get(r, core.MatchingObject)
	if newest.Failure == "" || len(vulnerabilities.Uncompared(r)) == 0 {
		return nil
	}
	return core.Errorf(core.CodeConflict, "the comparison with the newest advisories has failed: %s", newest.Failure).
		WithHint("it is not known what needs a patch; see `instar advisories list`")
}
