package analyses

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/analysis"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/state"
)

// Interim compares the measurements so far of a rollout's current step, for people who watch it. It decides and stores
// nothing, so it works on every node. The verdict has no outcome, and no comparisons before the first look of an
// analysis.
func (c *Controller) Interim(ctx context.Context, rollout string) (core.Verdict, error) {
	view := c.State.View()
	r, err := state.Rollouts.Find(view, rollout)
	if err != nil {
		return core.Verdict{}, err
	}
	at := c.Now().Add(-settle).Truncate(measure.Step)
	out := core.Verdict{
		Format: core.Format, Service: r.Service, Rollout: rollout, Step: r.CurrentIndex(), Since: r.Measured(), At: at,
	}
	if r.Phase.Done() || out.Since.IsZero() {
		return out, nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	in, ok := c.measure(ctx, &subject{
		view: view, rollout: &r, spec: r.Current().Analysis, before: out.Since, at: at, baseline: &analysis.Side{},
	})
	if !ok {
		return out, nil
	}
	out.Text, out.Comparisons = in.Lacks, analysis.Judge(in).Comparisons
	for i := range out.Comparisons {
		out.Comparisons[i].Outcome = ""
	}
	return out, nil
}
