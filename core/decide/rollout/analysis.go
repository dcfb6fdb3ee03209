package rollout

import (
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
)

// verdict returns the result of the analysis of the current step, or nil.
func (p *planner) verdict(r *core.Rollout) *core.Verdict {
	v := p.v.Verdict
	if v == nil || r.Current().Analysis == nil || v.Rollout != r.ID() || v.Step != r.CurrentIndex() ||
		!v.Since.Equal(r.Measured()) {
		return nil
	}
	return v
}

// analysisFailure says why the analysis does not accept the new revision; nil: it does, or does not know yet.
func (p *planner) analysisFailure(r *core.Rollout) *core.Failure {
	v := p.verdict(r)
	switch {
	case v == nil || v.Outcome == core.OutcomePass:
		return nil
	case v.Outcome == core.OutcomeFail:
		keepVerdict(r, v)
		return &core.Failure{Message: fmt.Sprintf("%s failed: %s", stepName(r), v.Text)}
	case r.Current().Analysis.WithoutData == core.WithoutDataRollsBack:
		keepVerdict(r, v)
		return &core.Failure{Message: fmt.Sprintf("%s cannot be judged: %s", stepName(r), v.Text)}
	}
	return nil
}

// passesAnalysis reports whether the analysis allows the current step to end.
func (p *planner) passesAnalysis(r *core.Rollout) bool {
	if r.Current().Analysis == nil || p.service.Count == 0 {
		return true
	}
	v := p.verdict(r)
	switch {
	case v == nil:
		p.wait("analysis of revision %d", r.To)
	case v.Outcome == core.OutcomePass:
		keepVerdict(r, v)
		return true
	case r.Phase == core.RolloutCanary && r.Current().Analysis.WithoutData == core.WithoutDataPauses:
		canary := *r.Canary
		canary.Paused, canary.PauseCause = "paused by its analysis: "+v.Text, core.PausedByAnalysis
		r.Canary = &canary
		p.waitForResume(r, canary.Paused)
	default:
		p.addWait(core.Wait{
			Kind: core.WaitForAnalysis, Text: stepName(r) + " cannot end yet: " + v.Text,
			Advice: ". To end it now: instar rollout promote " + r.Service,
		})
	}
	return false
}

// keepVerdict stores a verdict in the rollout, because it ends the step. A step that has passed can still fail while it
// waits for an approval.
func keepVerdict(r *core.Rollout, v *core.Verdict) {
	switch n := len(r.Verdicts); {
	case n == 0 || r.Verdicts[n-1].Step != v.Step:
		r.Verdicts = append(slices.Clip(r.Verdicts), *v)
	case r.Verdicts[n-1].Outcome != v.Outcome:
		r.Verdicts = append(slices.Clip(r.Verdicts[:n-1]), *v)
	}
}

// stepName names the current step for users: "step 2 of 4".
func stepName(r *core.Rollout) string {
	if r.Phase != core.RolloutCanary {
		return "the bake"
	}
	number, all := 0, 0
	for i := range r.Steps {
		if r.Steps[i].Phase == core.RolloutCanary {
			all++
			if i <= r.Canary.Step {
				number++
			}
		}
	}
	return fmt.Sprintf("step %d of %d", number, all)
}
