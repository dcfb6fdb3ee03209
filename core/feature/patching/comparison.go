package patching

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/vulnerabilities"
	"github.com/instarhq/instar/sdk/kit/english"
)

// comparisonPatience is how long one request waits for a comparison. Clients repeat it.
const comparisonPatience = 5 * time.Second

// awaitComparison waits until the newest advisories are compared with the artifacts and machines. A patch that is
// planned before would miss their vulnerabilities. If the comparison fails, the known ones can still be patched.
func (f *Feature) awaitComparison(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, comparisonPatience)
	defer cancel()

	for {
		view := f.State.View()
		names := vulnerabilities.Uncompared(view)
		if len(names) == 0 || comparisonFailure(view) != nil || state.IsFrozen(view) {
			return nil
		}

		if f.State.Wait(ctx, view.Seq()+1) != nil {
			return core.Errorf(core.CodeUnavailable, "the comparison with the advisories %s has not ended", english.And(names)).
				WithObject(core.KindMatching, core.MatchingObject).WithHint("no patch was begun; try again in a moment")
		}
	}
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
