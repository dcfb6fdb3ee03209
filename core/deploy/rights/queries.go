package rights

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// CheckQueries refuses new queries of metrics to a token with limited reads. A query can select the measurements of any
// service, and decisions and verdicts show its result. So such a token may use only those that the service has already.
func CheckQueries(ctx context.Context, r state.Reader, d *core.Declared) error {
	caller := identity.CallerOf(ctx)
	if !caller.LimitReads {
		return nil
	}
	scaling, _ := state.Scalings.Get(r, d.Name)
	known := scaleQueries(&scaling.Spec)
	for _, revision := range state.Revisions.By(r, state.ByService, d.Name) {
		known = append(known, analysisQueries(&revision.Spec.Rollout)...)
	}
	for _, query := range slices.Concat(scaleQueries(d.Scale), analysisQueries(&d.Spec.Rollout)) {
		if query != "" && !slices.Contains(known, query) {
			return core.Errorf(core.CodeDenied,
				"%s may not use the new query %q in service %q: it could read the measurements of other services",
				caller.Principal, query, d.Name).WithObject(core.KindService, d.Name).
				WithHint("after an operator or an administrator has applied the service with it once, your token can, too")
		}
	}
	return nil
}

func scaleQueries(s *core.ScaleSpec) (queries []string) {
	if s == nil {
		return nil
	}
	for i := range s.Targets {
		queries = append(queries, s.Targets[i].Query)
	}
	for i := range s.Steps {
		queries = append(queries, s.Steps[i].Query)
	}
	return queries
}

func analysisQueries(s *core.RolloutSpec) (queries []string) {
	analyses := []*core.AnalysisSpec{s.Analysis}
	for i := range s.Canary {
		analyses = append(analyses, s.Canary[i].Analysis)
	}
	for _, analysis := range analyses {
		if analysis == nil {
			continue
		}
		for i := range analysis.Queries {
			queries = append(queries, analysis.Queries[i].Query)
		}
	}
	return queries
}
